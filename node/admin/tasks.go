package admin

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// The states of a Task that no holder has reported.
const (
	taskWaiting = "waiting"
	taskUnknown = "unknown"
)

// A Task is a key of a set of package task, as its holder reports it.
type Task struct {
	Shard int  `json:"shard"`
	Key   Text `json:"key"`
	// State is "running", "retrying" between a failure and the next run, "finished" after the function
	// has returned nil, "stopping", "waiting" if no node runs the key, or "unknown" if the holder did
	// not answer.
	State  string     `json:"state"`
	Holder string     `json:"holder,omitempty"` // a node's name
	Token  node.Token `json:"token,omitempty,string"`
	// Failing reports whether the task keeps failing, which Health warns of.
	Failing bool `json:"failing"`
	// LastError is nil unless the task has failed on this holder with its current value.
	LastError *TaskError `json:"last_error,omitempty"`
}

// A TaskError is the latest failure of a task.
type TaskError struct {
	Text     Text      `json:"text"` // the first 512 bytes
	Time     time.Time `json:"time"`
	Failures int       `json:"failures"` // in a row, up to this one
}

// Tasks returns a page of a set's tasks, or [node.ErrNotFound] if there is no such set.
func (c *Client) Tasks(ctx context.Context, set string, q Query) (Page[Task], error) {
	return c.tasks(ctx, set, q, false)
}

// FailingTasks is like [Client.Tasks], but returns only the tasks that keep failing.
func (c *Client) FailingTasks(ctx context.Context, set string, q Query) (Page[Task], error) {
	return c.tasks(ctx, set, q, true)
}

func (c *Client) tasks(ctx context.Context, set string, q Query, failing bool) (Page[Task], error) {
	query := q.values()
	query.Del("values")
	query.Set("set", set)
	if failing {
		query.Set("failing", "true")
	}
	return get[Page[Task]](ctx, c, "tasks", query)
}

func (t Task) position() position { return position{t.Shard, string(t.Key)} }
func (t Task) size() int          { return itemOverhead + len(t.Key) }

func (c *call) tasks() (Page[Task], error) {
	name, failing, limit := c.required("set"), c.flag("failing"), c.limit()
	if c.err != nil {
		return Page[Task]{}, c.err
	}
	set, err := c.readTaskSet(name)
	if err != nil {
		return Page[Task]{}, err
	}
	holders := c.taskHolders(c.ctx(), set)
	if failing {
		return c.failingTasks(holders, min(limit, bridge.MaxTaskReports-1))
	}
	space := keyspace.Tasks(name)
	page, err := listing[node.Record, Task]{
		read: func(ctx context.Context, s *node.Shard, after string) iter.Seq2[node.Record, error] {
			return listRecords(ctx, s, space+c.query.Get("prefix"), node.ListOptions{From: space + after + "\x00", Limit: limit + 1, KeysOnly: true})
		},
		convert: func(shard int, r node.Record) (Task, bool) {
			return Task{Shard: shard, Key: Text(strings.TrimPrefix(r.Key, space))}, true
		},
	}.page(c)
	if err != nil {
		return page, err
	}
	for tasks := range slices.Chunk(page.Items, bridge.MaxTaskReports) {
		holders.describe(c.ctx(), tasks)
	}
	return page, nil
}

// failingTasks merges the first failing tasks of each holder, so it reads no records.
func (c *call) failingTasks(holders *taskHolders, limit int) (Page[Task], error) {
	after := c.cursor()
	selected := &bridge.TaskRange{Prefix: []byte(c.query.Get("prefix")), AfterShard: after.shard, AfterKey: []byte(after.name), Limit: limit + 1}
	if s := c.selectedShard(); s != nil {
		selected.Shard = s.ID()
		if !slices.ContainsFunc(slices.Collect(c.node.Shards()), func(x *node.Shard) bool { return x.ID() == s.ID() }) {
			c.reject("shard", "give the number of a shard")
		}
	}
	if c.err != nil {
		return Page[Task]{}, c.err
	}
	answers, unavailable := holders.askAll(c.ctx(), bridge.TaskQuestion{Failing: selected})
	page := Page[Task]{Items: []Task{}}
	page.Unavailable = slices.DeleteFunc(unavailable, func(shard int) bool { return selected.Shard != 0 && shard != selected.Shard })
	for id, a := range answers {
		for _, r := range a.Tasks {
			page.Items = append(page.Items, holders.taskOf(id, r))
		}
	}
	slices.SortFunc(page.Items, func(a, b Task) int { return cmp.Or(a.Shard-b.Shard, cmp.Compare(a.Key, b.Key)) })
	if len(page.Items) > limit {
		page.Items, page.Next = page.Items[:limit], page.Items[limit-1].position().cursor()
	}
	return page, nil
}
