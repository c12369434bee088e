//go:build integration

package task_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// loadFor makes each task load before it serves, and need some time to stop.
func (f *fleet) loadFor(load, stop time.Duration) {
	f.work = func(ctx context.Context, k *task.Task[string]) error {
		defer syncx.Sleep(f.t.Context(), stop)
		syncx.Sleep(ctx, load)
		return echo(ctx, k)
	}
}

// No request fails while keys move to a node that starts one task at a time.
func TestMaxStarting_PlannedMoves(t *testing.T) {
	for name, stop := range map[string]time.Duration{"PromptStops": 0, "SlowStops": 2500 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, &nodetest.Options{Shards: 1}, perKey, func(t *testing.T, f *fleet) {
				f.opts.MaxStarting = 1
				f.loadFor(2*time.Second, stop)
				f.start(0)
				keys := f.fill(20)
				defer f.load(keys)()
				added := harness.AddClient(f.Cluster)
				f.start(added)
				f.awaitCounts(keys, 10, 10)
				time.Sleep(3 * time.Second)
				must(t, f.Node(added).HandOver(t.Context()))
				f.awaitCounts(keys, 20)
			})
		})
	}
}

// The place that is reserved for a key goes to other keys if the key's former run does not return.
func TestMaxStarting_StuckMove(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, perKey, func(t *testing.T, f *fleet) {
		f.opts.MaxStarting = 1
		f.slowStop("key-0")
		leaving := harness.AddClient(f.Cluster)
		f.start(leaving)
		f.open(0)
		f.fill(1)
		f.run(0)
		time.Sleep(time.Second)
		harness.WantErr(t, "HandOver", f.Node(leaving).HandOver(harness.Within(t, time.Second)), context.DeadlineExceeded)
		f.put("new", "v")
		f.wantAnswer(0, "new", "", "v")
		f.Await("the warning", harness.Throttle(func() bool { return f.warns(0, "earlier runs have not returned") }))
	})
}

// A new key does not wait behind keys that keep failing.
func TestMaxStarting_FirstAttemptsGoFirst(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, "", func(t *testing.T, f *fleet) {
		f.opts.MaxStarting = 2
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			if k.Value == "healthy" {
				return echo(ctx, k)
			}
			syncx.Sleep(ctx, 3*time.Second)
			return errors.New("the database does not answer")
		}
		f.start(0)
		for i := range 30 {
			f.put(fmt.Sprint("key-", i), "broken")
		}
		time.Sleep(50 * time.Second)
		for _, key := range []string{"new", "key-7"} {
			f.put(key, "healthy")
			f.wantAnswer(0, key, "", "healthy")
		}
		if f.warns(0, "MaxStarting") {
			t.Error("got a warning about a queue that advances")
		}
	})
}

// Health names the set and the cause for as long as keys cannot start or move.
func TestHealth_KeysWait(t *testing.T) {
	for cause, block := range map[string]func(f *fleet, blocked context.Context){
		"MaxStarting": func(f *fleet, blocked context.Context) {
			f.opts.MaxStarting = 1
			f.work = func(context.Context, *task.Task[string]) error {
				<-blocked.Done()
				return nil
			}
		},
		"Prepare": func(f *fleet, blocked context.Context) {
			f.opts.Prepare = func(ctx context.Context, _ string) error { return syncx.Await(ctx, blocked.Done()) }
		},
		"another placement": func(f *fleet, blocked context.Context) {
			gate, err := f.Node(0).ShardAt(1).RLock(blocked, gateKey, nil)
			must(f.t, err)
			context.AfterFunc(blocked, func() { _ = gate.Unlock(f.t.Context()) }) // Runs once.
		},
	} {
		t.Run(cause, func(t *testing.T) {
			withCluster(t, 1, &nodetest.Options{Shards: 1}, perKey, func(t *testing.T, f *fleet) {
				blocked, release := context.WithCancel(t.Context())
				defer release()
				block(f, blocked)
				f.start(0)
				must(t, f.at(0).set.Replace(t.Context(), map[string]string{"a": "v", "b": "v", "c": "v", "d": "v"}))
				time.Sleep(2 * time.Second)
				f.start(harness.AddClient(f.Cluster))
				time.Sleep(35 * time.Second)
				if !f.warns(0, `"tenants" cannot start or move`) || !f.warns(0, cause) {
					t.Errorf("got no warning that names the set and %q", cause)
				}
				release()
				time.Sleep(3 * time.Second)
				if f.warns(0, "tenants") {
					t.Error("the warning outlasts its cause")
				}
			})
		})
	}
}

// Health names a set whose pool has too few workers for its partitions.
func TestHealth_PoolLacksRoom(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, "workers", func(t *testing.T, f *fleet) {
		f.start(0)
		go f.at(0).pool.Own(t.Context(), &pool.OwnOptions{Max: 2}, func(context.Context, *pool.Partition) error { return nil }) // Stops with the test.
		warns := harness.Throttle(func() bool { return f.warns(0, `"tenants" has partitions without a worker`) })
		f.Await("the warning", warns)
		f.start(harness.AddClient(f.Cluster))
		f.Await("the end of the warning", harness.Throttle(func() bool { return !f.warns(0, "tenants") }))
	})
}
