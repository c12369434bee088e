//go:build integration

package task_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/task"
)

// Tasks leave a node that is partitioned or killed, and return after a lost quorum. The writes of a
// former run are fenced.
func TestRun_Faults(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		f.startAll()
		keys := f.fill(12)
		wantAnswers := func(i int) {
			for _, key := range keys {
				f.awaitRun(key)
				f.wantAnswer(i, key, "", "v")
			}
		}
		old := f.running(keys[0])
		other := (old.node + 1) % 3
		guarded := f.Node(other).Shard(old.Key).Guarded(old.Task)
		harness.MustPut(t, guarded, "offset", "1")

		f.Isolate(old.node)
		<-old.Done()
		f.awaitRun(old.Key)
		_, err := guarded.Put(t.Context(), "offset", nil, nil)
		harness.WantErr(t, "a write of the former run", err, node.ErrFenced)
		time.Sleep(5 * time.Second)
		wantAnswers(other)

		f.Kill(other)
		time.Sleep(15 * time.Second)
		f.Heal()
		time.Sleep(10 * time.Second)
		wantAnswers(old.node)
	})
}

// Rollouts move a set from shards to a pool, to another pool, to PerKey and back, without a failed
// request. Tasks return slowly, so the placements would overlap without the gate.
func TestRun_ChangeOfPlacement(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			echo(ctx, k)
			if k.Key == "key-0" && t.Context().Err() == nil {
				time.Sleep(2 * time.Second)
			}
			return nil
		}
		f.startAll()
		keys := f.fill(6)
		defer f.load(keys)()
		wantPool := func(want bool) {
			t.Helper()
			for _, key := range keys {
				if got := inPool(f.awaitRun(key).Task); got != want {
					t.Errorf("rollout to pool %q: %s runs in a pool: got %v, want %v", f.pool, key, got, want)
				}
			}
		}
		for _, next := range []string{"first", "second", perKey, ""} {
			before := f.pool
			f.pool = next
			f.restart(0)
			f.restart(1)
			wantPool(before != "")
			f.restart(2)
			wantPool(next != "")
		}
	})
}
