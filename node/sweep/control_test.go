//go:build integration

package sweep_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/sweep"
)

// A pause stops the calls, outlasts a restart, and keeps no process from becoming ready. The round then continues.
func TestPause(t *testing.T) {
	s := setting{Loop: sweep.Loop{Every: 10 * time.Minute, Concurrency: 1}, shards: 3, customers: 150, work: 200 * time.Millisecond}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		time.Sleep(3 * time.Second)
		f.command(sweep.Pause, nil)
		time.Sleep(time.Second)
		before := f.tally(nil)
		if took := f.restart(2, nil, 30*time.Second); took > 20*time.Second {
			t.Errorf("a new process was ready after %v", took)
		}
		f.command(sweep.Trigger, node.ErrConflict)
		got, status := f.tally(nil), f.status()
		if got.calls != before.calls || got.listings != before.listings || got.never == 0 || !status.Paused || status.Done != got.calls {
			t.Errorf("got %+v and %+v, want a paused loop with %+v", got, status, before)
		}
		f.command(sweep.Resume, nil)
		if got := f.awaitServed(30*time.Second, nil); got.repeats > 0 {
			t.Errorf("got %+v, want no repeat", got)
		}
	})
}

// A pause makes a loop neither late nor overlong.
func TestPause_IsNotLate(t *testing.T) {
	s := small(sweep.Loop{Every: night, Concurrency: 1}, 40)
	s.work = 200 * time.Millisecond
	withFleet(t, s, func(t *testing.T, f *fleet) {
		time.Sleep(3 * time.Second)
		f.command(sweep.Pause, nil)
		sleepUntil(3 * night)
		f.wantLate(false, "in the pause")
		f.command(sweep.Resume, nil)
		time.Sleep(3 * time.Second)
		f.wantLate(false, "after the pause")
		f.wantHealth(node.VerdictHealthy, "")
	})
}

// Trigger repeats the latest round once, with the keys of the present.
func TestTrigger(t *testing.T) {
	withFleet(t, small(sweep.Loop{Every: day, Offset: night}, 20), func(t *testing.T, f *fleet) {
		time.Sleep(2 * time.Second)
		f.command(sweep.Trigger, node.ErrConflict)
		f.command(skipThroughNow, node.ErrInvalid)
		sleepUntil(night + 5*time.Second)
		f.locked(func() { f.keys = append(f.keys, customer(20)) })
		f.command(sweep.Trigger, nil)
		time.Sleep(3 * time.Second)
		f.redeclare(func() {})
		time.Sleep(5 * time.Second)
		f.wantNights(f.keys[:20], 1, 1)
		f.wantNights(f.keys[20:], 1)
		if got := f.status(); got.Done != 21 || got.PartsFinished != 2 {
			t.Errorf("got %+v, want a finished round of 21 keys", got)
		}
	})
}

// Only a loop that no process runs can be deleted. No command creates a loop.
func TestDelete(t *testing.T) {
	s := small(nightly(), 5)
	s.nodes = 2
	s.manual = true
	withFleet(t, s, func(t *testing.T, f *fleet) {
		f.start(1)
		time.Sleep(5 * time.Second)
		f.command(sweep.Pause, nil)
		f.command(loops.Delete, node.ErrHeld)
		f.stopAll()
		time.Sleep(time.Second)
		f.command(loops.Delete, nil)
		get := func(ctx context.Context, n *node.Node, name string) error {
			_, err := sweep.Get(ctx, n, name)
			return err
		}
		for _, command := range []func(context.Context, *node.Node, string) error{sweep.Pause, sweep.Resume, sweep.Trigger, skipThroughNow, loops.Delete, get} {
			f.command(command, node.ErrNotFound)
			harness.WantErr(t, "no node", command(t.Context(), nil, f.Name), node.ErrInvalid)
			harness.WantErr(t, "a long name", command(t.Context(), f.Node(0), strings.Repeat("n", 129)), node.ErrInvalid)
		}
		if got := f.records(); len(got) > 0 {
			t.Errorf("got the records %v, want none", got)
		}
	})
}

// While the shard of the control record has no quorum, a loop that starts learns from a peer whether it is paused.
func TestLoop_ControlShardIsDown(t *testing.T) {
	for title, isPaused := range map[string]bool{"Running": false, "Paused": true} {
		s := setting{Loop: sweep.Loop{Every: 5 * time.Second}, nodes: 5, shards: 8, customers: 80}
		s.config = func(_ int, c *node.Config) { c.Replicas = 3 }
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				f.AwaitSettled()
				if isPaused {
					f.command(sweep.Pause, nil)
					time.Sleep(time.Second) // Pause does not wait until all processes have seen the change.
				}
				lost := f.Replicas(loops.ControlShard(f.Node(0), f.Name).ID())[:2]
				for _, i := range lost {
					f.kill(i)
				}
				time.Sleep(20 * time.Second)
				for i := range f.nodes {
					if !slices.Contains(lost, i) {
						f.stops[i]()
						f.start(i)
						time.Sleep(8 * time.Second)
					}
				}
				f.forgetCalls()
				time.Sleep(10 * time.Second)
				if got := f.tally(nil); (got.calls == 0) != isPaused {
					t.Errorf("got %+v, want calls only without a pause", got)
				}
			})
		})
	}
}

// If no process has the control record either, the other shards of a loop with Every obey the pause in their positions.
func TestLoop_ControlShardIsDownAtStart(t *testing.T) {
	for title, isPaused := range map[string]bool{"Running": false, "Paused": true} {
		s := setting{Loop: sweep.Loop{Every: 5 * time.Second}, shards: 3, customers: 30}
		s.config = func(_ int, c *node.Config) { c.Replicas = 1 }
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				f.AwaitSettled()
				time.Sleep(12 * time.Second)
				if isPaused {
					f.command(sweep.Pause, nil)
					time.Sleep(time.Second)
				}
				lost := f.AwaitOwner(loops.ControlShard(f.Node(0), f.Name).ID())
				f.stopAll()
				f.Kill(lost)
				f.forgetCalls()
				for _, i := range harness.Others(f.Cluster, lost) {
					f.start(i)
				}
				time.Sleep(20 * time.Second)
				if got := f.tally(nil); (got.calls == 0) != isPaused {
					t.Errorf("got %+v, want calls only without a pause", got)
				}
			})
		})
	}
}
