//go:build integration

package compat_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// A worker of 0.5.0 starts no key that is locked, paused or placed by PerKey.
func TestMixed_TaskKeys(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	ctx, old, c := t.Context(), rig.BuildRelease(t, "0.5.0"), rig.Stopped(t, 1)
	n := upgradeBesideClient(t, c, old, 1, time.Minute)[0]
	const paused = tenants.InPool + "/paused" // The old worker finds the set by the key.

	placed, err := task.Open[string](ctx, n, tenants.OnShards, &task.Options{PerKey: true})
	must(t, err)
	pooled, err := tenants.Open(ctx, n, tenants.InPool)
	must(t, err)
	must(t, placed.Put(ctx, "placed", "v"))
	must(t, pooled.Replace(ctx, map[string]string{"locked": "v", paused: "v"}))
	must(t, pooled.Pause(ctx, paused))
	started := make(chan struct{}, 10)
	batch, finishBatch := context.WithCancel(ctx)
	defer finishBatch()
	work := func(context.Context, *task.Task[string]) error {
		started <- struct{}{}
		<-batch.Done()
		return nil
	}
	inPool, leavePool := context.WithCancel(ctx)
	go placed.Run(ctx, work)    // Stops with the test.
	go pooled.Run(inPool, work) // Stops after the batch.
	<-started
	<-started
	leavePool()
	awaitHeld := func(want int) {
		c.Await("the partitions move", func() bool {
			plan, err := pool.Describe(ctx, n, tenants.InPool)
			held := 0
			for _, w := range plan.Workers {
				held += w.Held
			}
			return err == nil && held == want
		})
	}
	awaitHeld(0)
	c.Must(0, protocol.Request{Op: "run-tasks", Key: tenants.OnShards})
	c.Must(0, protocol.Request{Op: "run-tasks", Key: tenants.InPool})
	awaitHeld(2)

	// Each run on the old worker begins by writing the record with its key.
	ranOnOld := func(key string, patience time.Duration) bool {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		for e := range n.Shard(key).Watch(ctx, key, &node.WatchOptions{Initial: true}) {
			if e.Record.Key == key {
				return true
			}
		}
		return false
	}
	if ranOnOld("locked", 2*time.Second) {
		t.Error("the old worker started the locked key")
	}
	finishBatch()
	if !ranOnOld("locked", time.Minute) {
		t.Error("the old worker did not start the key after its lock was released")
	}
	c.Must(0, protocol.Request{Op: "put-task", Key: paused, Value: "changed"})
	if ranOnOld(paused, time.Second) || ranOnOld("placed", time.Second) {
		t.Error("the old worker started a key that is paused or placed by PerKey")
	}
	must(t, pooled.Resume(ctx, paused))
	if !ranOnOld(paused, time.Minute) {
		t.Error("the old worker did not start the resumed key")
	}
}
