package admin

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// taskUnknown is the state of a Task whose holder did not answer.
const taskUnknown = "unknown"

// A Task is a key of a set of package task, as its holder reports it.
type Task struct {
	Shard int  `json:"shard"`
	Key   Text `json:"key"`
	// State is "running", "retrying" between a failure and the next run, "finished" after the function
	// has returned nil, "stopping", "paused", "waiting" if no node runs the key yet, or "unknown" if the
	// holder did not answer.
	State  string     `json:"state"`
	Holder string     `json:"holder,omitempty"` // a node's name
	Token  node.Token `json:"token,omitempty,string"`
	// Failing reports whether the task keeps failing, which Health warns of.
	Failing bool `json:"failing"`
	// LastError is nil unless the task has failed on this holder with its current value.
	LastError *TaskError `json:"last_error,omitempty"`
	// Paused reports a stored pause. The task may still be stopping. A task that only the flag
	// --pause-tasks of its holder has paused has the state "paused" without this field.
	Paused bool `json:"paused,omitempty"`
	// OnDemand reports that the key is not in the set, and that a request has started it.
	OnDemand bool `json:"on_demand,omitempty"`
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
	name, failing, selected := c.required("set"), c.flag("failing"), c.taskRange()
	if c.err != nil {
		return Page[Task]{}, c.err
	}
	set, err := c.readTaskSet(name)
	if err != nil {
		return Page[Task]{}, err
	}
	holders := c.taskHolders(c.ctx(), set)
	if failing {
		page := holders.merge(c.ctx(), Page[Task]{Items: []Task{}}, bridge.TaskQuestion{Failing: selected})
		c.markPaused(name, page.Items)
		return page, nil
	}
	page, err := c.storedTasks(name)
	if err != nil {
		return page, err
	}
	c.markPaused(name, page.Items)
	for tasks := range slices.Chunk(page.Items, bridge.MaxTaskReports) {
		holders.describe(c.ctx(), tasks)
	}
	if set.OnDemand {
		page = holders.merge(c.ctx(), page, bridge.TaskQuestion{OnDemand: selected})
	}
	return page, nil
}

// taskRange selects the tasks of the requested page, and one more to show that the listing continues.
func (c *call) taskRange() *bridge.TaskRange {
	after := c.cursor()
	selected := &bridge.TaskRange{
		Prefix: []byte(c.query.Get("prefix")), AfterShard: after.shard, AfterKey: []byte(after.name),
		Limit: min(c.limit()+1, bridge.MaxTaskReports),
	}
	if s := c.selectedShard(); s != nil {
		selected.Shard = s.ID()
		if !slices.ContainsFunc(slices.Collect(c.node.Shards()), func(x *node.Shard) bool { return x.ID() == s.ID() }) {
			c.reject("shard", "give the number of a shard")
		}
	}
	return selected
}

// storedTasks returns the shards and keys of the requested page of a set's records.
func (c *call) storedTasks(set string) (Page[Task], error) {
	space, limit := keyspace.Tasks(set), c.limit()
	return listing[node.Record, Task]{
		read: func(ctx context.Context, s *node.Shard, after string) iter.Seq2[node.Record, error] {
			return listRecords(ctx, s, space+c.query.Get("prefix"), node.ListOptions{From: space + after + "\x00", Limit: limit + 1, KeysOnly: true})
		},
		convert: func(shard int, r node.Record) (Task, bool) {
			return Task{Shard: shard, Key: Text(strings.TrimPrefix(r.Key, space))}, true
		},
	}.page(c)
}

// markPaused sets the field Paused of tasks that are sorted by shard.
func (c *call) markPaused(set string, tasks []Task) {
	ctx, cancel := context.WithTimeout(c.ctx(), c.patience())
	defer cancel()
	shards := slices.CompactFunc(slices.Clone(tasks), func(a, b Task) bool { return a.Shard == b.Shard })
	syncx.Each(shards, func(_ int, first Task) {
		paused, _ := taskstore.New(c.node, set).PausedKeys(ctx, c.node.ShardAt(first.Shard)) // The holder's state remains.
		for i := range tasks {
			if t := &tasks[i]; t.Shard == first.Shard {
				t.Paused = paused[string(t.Key)]
			}
		}
	})
}

// merge adds the tasks in the range of q to a page. Only their holders know these tasks.
func (h *taskHolders) merge(ctx context.Context, page Page[Task], q bridge.TaskQuestion) Page[Task] {
	selected := cmp.Or(q.Failing, q.OnDemand)
	limit := selected.Limit - 1
	if page.Next != "" { // The page must not reach beyond its last record.
		limit = min(limit, len(page.Items))
	}
	answers, unavailable := h.askAll(ctx, q)
	unavailable = slices.DeleteFunc(unavailable, func(shard int) bool { return selected.Shard != 0 && shard != selected.Shard })
	page.Unavailable = slices.Compact(slices.Sorted(slices.Values(append(unavailable, page.Unavailable...))))
	reported := map[Text]Task{}
	h.collect(reported, answers)
	for _, t := range page.Items {
		reported[t.Key] = t
	}
	page.Items = slices.AppendSeq(page.Items[:0], maps.Values(reported))
	slices.SortFunc(page.Items, func(a, b Task) int { return cmp.Or(a.Shard-b.Shard, cmp.Compare(a.Key, b.Key)) })
	if len(page.Items) > limit {
		page.Items, page.Next = page.Items[:limit], page.Items[limit-1].position().cursor()
	}
	return page
}
