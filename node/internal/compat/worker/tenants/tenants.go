// Package tenants has the task sets of the compatibility tests.
package tenants

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// The names of the sets.
const (
	OnShards = "tenant-tasks"
	InPool   = "pooled-tasks"
	PerKey   = "placed-tasks"
	OnDemand = "demanded-tasks"
)

// A Start describes the latest run of a task. It is the value of the record with the task's key.
type Start struct {
	Value string
	Token uint64
}

// Open opens one of the sets.
func Open(ctx context.Context, n *node.Node, name string) (_ *task.Set[string], err error) {
	opts := task.Options{PerKey: name == PerKey, OnDemand: name == OnDemand}
	if name == InPool {
		partitions := 0
		for range n.Shards() {
			partitions += 2
		}
		opts.Pool, err = pool.Open(ctx, n, name, partitions)
	}
	if err != nil {
		return nil, err
	}
	return task.Open[string](ctx, n, name, &opts)
}

// Run runs a set's tasks until ctx ends. Each run stores its Start, and then increments a counter. It
// calls overlap if another run has incremented that counter in between.
func Run(ctx context.Context, n *node.Node, set *task.Set[string], overlap func(error)) error {
	return set.Run(ctx, func(ctx context.Context, t *task.Task[string]) error {
		shard := n.Shard(t.Key).Guarded(t)
		start, _ := json.Marshal(Start{t.Value, uint64(t.Token())}) // These fields always encode.
		if _, err := shard.Put(ctx, t.Key, start, nil); err != nil {
			return err
		}
		var last int64
		for {
			// The write outlives ctx, so only its guard protects the next run on this node.
			count, err := shard.Add(context.WithoutCancel(ctx), "count/"+t.Key, 1)
			if err != nil {
				return err
			}
			if last != 0 && count != last+1 {
				overlap(fmt.Errorf("task %s runs twice: got the count %d after %d", t.Key, count, last))
			}
			last = count
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(500 * time.Millisecond):
			}
		}
	})
}
