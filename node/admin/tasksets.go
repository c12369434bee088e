package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// A TaskSet summarizes a set of package task.
type TaskSet struct {
	Name    string `json:"name"`
	Pool    string `json:"pool,omitempty"` // empty if the tasks run on the shards' owners, or per key
	Tasks   int    `json:"tasks"`          // including those that run on demand at the moment
	Held    int    `json:"held"`           // tasks that have a holder
	Failing int    `json:"failing"`        // tasks that keep failing
	// Unavailable lists the shards that did not answer, or whose tasks' holders did not. The counts
	// are then too low.
	Unavailable []int `json:"unavailable,omitempty"`

	Paused int `json:"paused,omitempty"` // keys with a stored pause
	// PerKey and OnDemand are the fields of task.Options that are in effect.
	PerKey   bool `json:"per_key,omitempty"`
	OnDemand bool `json:"on_demand,omitempty"`
}

// TaskSets returns the task sets, sorted by name.
func (c *Client) TaskSets(ctx context.Context) ([]TaskSet, error) {
	return getItems[TaskSet](ctx, c, "task-sets")
}

func (c *call) taskSets() ([]TaskSet, error) {
	return c.taskSummary.get(c.ctx(), func(ctx context.Context) ([]TaskSet, error) {
		sets, err := c.listTaskSets(ctx)
		syncx.Each(sets, func(i int, _ TaskSet) { c.countTasks(ctx, &sets[i]) })
		return sets, err
	})
}

// listTaskSets returns the sets without their counts.
func (c *call) listTaskSets(ctx context.Context) (sets []TaskSet, _ error) {
	ctx, cancel := context.WithTimeout(ctx, c.patience())
	defer cancel()
	for r, err := range listRecords(ctx, c.node.Shard(keyspace.TaskSets), keyspace.TaskSets, node.ListOptions{}) {
		if err != nil {
			return nil, fmt.Errorf("list the task sets: %w", err)
		}
		sets = append(sets, taskSetOf(r))
	}
	return sets, nil
}

// readTaskSet returns a set without its counts.
func (c *call) readTaskSet(name string) (TaskSet, error) {
	r, err := c.node.Shard(keyspace.TaskSets).Get(c.ctx(), keyspace.TaskSets+name)
	if errors.Is(err, node.ErrNotFound) {
		return TaskSet{}, fmt.Errorf("%w: there is no task set %s", node.ErrNotFound, quote(name))
	}
	return taskSetOf(r), err
}

func taskSetOf(r node.Record) TaskSet {
	d, _ := taskstore.ParseDefinition(r.Value) // The nodes that open the set log a damaged definition.
	return TaskSet{Name: strings.TrimPrefix(r.Key, keyspace.TaskSets), Pool: d.Pool, PerKey: d.PerKey, OnDemand: d.OnDemand}
}

// countTasks fills in the counts of a set.
func (c *call) countTasks(ctx context.Context, set *TaskSet) {
	answers, unavailable := c.taskHolders(ctx, *set).askAll(ctx, bridge.TaskQuestion{})
	for _, a := range answers {
		set.Tasks += a.OnDemand
		set.Held += a.Held
		set.Failing += a.Failing
	}
	ctx, cancel := context.WithTimeout(ctx, c.patience())
	defer cancel()
	shards := slices.Collect(c.node.Shards())
	tasks, paused, errs := make([]int, len(shards)), make([]int, len(shards)), make([]error, len(shards))
	syncx.Each(shards, func(i int, s *node.Shard) {
		tasks[i], errs[i] = countBelow(ctx, s, keyspace.Tasks(set.Name))
		if errs[i] == nil && tasks[i] > 0 {
			paused[i], errs[i] = countBelow(ctx, s, keyspace.TaskPauses(set.Name))
		}
	})
	for i, s := range shards {
		set.Tasks += tasks[i]
		set.Paused += paused[i]
		if errs[i] != nil || slices.Contains(unavailable, s.ID()) {
			set.Unavailable = append(set.Unavailable, s.ID())
		}
	}
}

// countBelow counts the records whose keys continue a prefix.
func countBelow(ctx context.Context, s *node.Shard, prefix string) (count int, _ error) {
	for _, err := range listRecords(ctx, s, prefix, node.ListOptions{From: prefix + "\x00", KeysOnly: true}) {
		if err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}
