//go:build integration

package task_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// A key that has failed once does not wait for the moves of all keys that other nodes still serve.
func TestMaxStarting_RetryBesideMoves(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, perKey, func(t *testing.T, f *fleet) {
		var failNext atomic.Bool
		failed := make(chan string, 1)
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			syncx.Sleep(ctx, time.Second)
			if failNext.Swap(false) {
				failed <- k.Key
				return errors.New("the database does not answer")
			}
			return echo(ctx, k)
		}
		f.start(0)
		keys := f.fill(40)
		time.Sleep(2 * time.Second)
		failNext.Store(true)
		f.opts.MaxStarting = 1
		f.start(harness.AddClient(f.Cluster))
		f.wantAnswer(0, <-failed, "", "v")
		f.awaitCounts(keys, 20, 20)
	})
}

// Keys of a shard that the next holder cannot follow do not delay the moves of other keys.
func TestMaxStarting_MovesBesideBlockedShard(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 2}, perKey, func(t *testing.T, f *fleet) {
		f.opts.MaxStarting = 1
		leaving := harness.AddClient(f.Cluster)
		f.start(leaving)
		f.open(0)
		keys := f.fill(30)
		// The queued request keeps further nodes out of the gate.
		go f.Node(0).ShardAt(2).Lock(t.Context(), gateKey, nil) // Stops with the test.
		time.Sleep(time.Second)
		f.run(0)
		time.Sleep(time.Second)
		go f.Node(leaving).HandOver(t.Context()) // Stops with the test.
		time.Sleep(5 * time.Second)
		for _, key := range keys {
			want := leaving
			if f.Node(0).Shard(key).ID() == 1 {
				want = 0
			}
			if got := f.awaitRun(key).node; got != want {
				t.Errorf("got %s on node %d, want node %d", key, got, want)
			}
		}
	})
}

// Health names a set that has keys to run while no node calls Run.
func TestHealth_NoNodeRuns(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, perKey, func(t *testing.T, f *fleet) {
		wantWarning := func(when string, want bool) {
			t.Helper()
			time.Sleep(45 * time.Second)
			if got := f.warns(0, `no node runs task set "tenants"`); got != want {
				t.Errorf("%s: got a warning: %v, want %v", when, got, want)
			}
		}
		set := f.open(0).set
		f.put("paused", "v")
		must(t, set.Pause(t.Context(), "paused"))
		wantWarning("with a paused key", false)
		f.put("waiting", "v")
		wantWarning("with a waiting key", true)
		f.start(harness.AddClient(f.Cluster))
		wantWarning("after Run on another node", false)
	})
}
