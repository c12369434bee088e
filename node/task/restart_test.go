//go:build integration

package task_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// ignoreFirstStop makes the first run of each key ignore its context.
func (f *fleet) ignoreFirstStop() {
	f.work = func(ctx context.Context, k *task.Task[string]) error {
		if f.starts(k.Key) == 1 {
			// The fleet would report this run when the key starts on its node again.
			f.end(f.running(k.Key))
			return echo(f.t.Context(), k)
		}
		return echo(ctx, k)
	}
}

func (f *fleet) awaitFirstRun(key string) *taskRun {
	f.Await("a run of "+key, func() bool { return f.starts(key) > 0 })
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.runs[key][0]
}

// A restart fences a run whose node is partitioned at the time.
func TestRestart_PartitionedRun(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		f.ignoreFirstStop()
		f.startAll()
		f.put("a", "v")
		stuck := f.awaitFirstRun("a").node
		others := harness.Others(f.Cluster, stuck)
		f.Isolate(stuck)
		time.Sleep(15 * time.Second)
		set := f.at(others[0]).set
		must(t, set.Restart(t.Context(), "a"))
		must(t, set.Put(t.Context(), "a", "v")) // This overwrites the marker.
		f.Heal()
		time.Sleep(8 * time.Second)
		if f.stats(stuck).States[bridge.TaskStopping] > 0 {
			t.Fatal("the lost run was not fenced")
		}
		for _, i := range others {
			must(t, f.Node(i).HandOver(t.Context()))
		}
		f.wantAnswer(stuck, "a", "", "v")
	})
}

// A watch that falls behind the history misses no restart, and repeats none.
func TestRestart_LaggingWatch(t *testing.T) {
	o := &nodetest.Options{Shards: 1, Config: func(_ int, c *node.Config) { c.History, c.SessionTTL = 100, time.Minute }}
	withCluster(t, 1, o, perKey, func(t *testing.T, f *fleet) {
		f.ignoreFirstStop()
		set := f.open(0).set
		runs := map[string]*taskRun{"earlier": nil, "once": nil, "twice": nil}
		for key := range runs {
			f.put(key, "v")
		}
		must(t, set.Restart(t.Context(), "earlier"))
		lagging := harness.AddClient(f.Cluster)
		f.start(lagging)
		for key := range runs {
			runs[key] = f.awaitFirstRun(key)
		}
		f.Reject(0, lagging)
		for _, key := range []string{"once", "twice", "twice"} {
			must(t, set.Restart(t.Context(), key))
		}
		for range 400 {
			f.put("earlier", "v")
		}
		time.Sleep(10 * time.Second)
		f.Heal()
		time.Sleep(20 * time.Second)
		for key, want := range map[string]struct{ stopped, fenced bool }{"earlier": {}, "once": {stopped: true}, "twice": {stopped: true, fenced: true}} {
			stopped, fenced := harness.IsDone(runs[key]), runs[key].Check() != nil
			if stopped != want.stopped || fenced != want.fenced {
				t.Errorf("restarted %s: got stopped %v and fenced %v, want %+v", key, stopped, fenced, want)
			}
		}
	})
}
