//go:build integration

package sick_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Beside one broken node of four, keys work for 97% of ten minutes. The node stays ready, and has its share
// again within ten minutes of its repair.
func TestFailingWork_BrokenNode(t *testing.T) {
	for timeout, usual := range map[time.Duration]workPlacement{0: perKeyClients, 3 * time.Second: onShards} {
		t.Run(fmt.Sprint("Timeout", timeout), func(t *testing.T) {
			inPlacements(t, allPlacements(), usual, func(t *testing.T, r *workRig) {
				r.timeout = timeout
				r.warmUp()
				broken := r.busiest()
				share := len(r.workingOn(broken))
				r.inflict(brokenOn(broken))
				worked := 0
				for range 600 {
					time.Sleep(time.Second)
					worked += len(r.workingOn(r.workers...))
				}
				percent := float64(worked) / float64(6*r.keys)
				moves, stops := r.takeCounts()
				t.Logf("keys worked for %.1f%%, with %d moves and %d stops for a share of %d", percent, moves, stops, share)
				if percent < 97 {
					t.Errorf("keys worked for %.1f%% of the time, want 97%%", percent)
				}
				if singleKeys := r.placement != onShards && r.placement != inPool; singleKeys && stops != 4 {
					t.Errorf("got %d stops of working runs, want one for each of four trials", stops)
				}
				r.wantAllReady()
				r.wantHealth("is unfit for work")

				r.setFault(brokenOn())
				if r.placement == inPool { // It may get other partitions, with fewer keys.
					share = 1
				}
				r.within(9*time.Minute, "the node has its share", func() bool {
					return len(r.workingOn(broken)) >= share && r.Node(broken).Unfit() == "" && r.allWork()
				})
				time.Sleep(5 * time.Second)
				r.wantHealth("")
			})
		})
	}
}

// Work also leaves two broken nodes, a node on which another set works, and a node whose runs fail slowly. A
// trial then finds the repair.
func TestFailingWork_Variants(t *testing.T) {
	for name, c := range map[string]struct {
		usual   workPlacement
		broken  []int
		beside  bool
		timeout time.Duration
	}{
		"TwoNodes":    {usual: inPool, broken: []int{1, 2}},
		"SeveralSets": {usual: ownShards, broken: []int{1}, beside: true},
		"LongTimeout": {usual: ownPartitions, broken: []int{1}, timeout: 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inPlacements(t, allPlacements(), c.usual, func(_ *testing.T, r *workRig) {
				r.beside, r.timeout = c.beside, c.timeout
				r.warmUp()
				r.inflict(brokenOn(c.broken...))
				time.Sleep(2 * c.timeout)
				for _, i := range c.broken {
					r.awaitUnfit(i)
				}
				r.within(10*time.Second, "all keys work", r.allWork)
				r.setFault(brokenOn())
				for _, i := range c.broken {
					r.within(2*time.Minute, "the node works again", func() bool { return r.Node(i).Unfit() == "" && len(r.workingOn(i)) > 0 })
				}
			})
		})
	}
}

// If only new runs fail, the failing keys move and come back. No working key is stopped, not even on their node.
func TestFailingWork_RotatedPassword(t *testing.T) {
	t.Parallel()
	for _, p := range placementsToRun(allPlacements(), onShards, perKeyClients, ownPartitions) {
		t.Run(string(p), func(t *testing.T) {
			withWorkRig(t, p, nil, func(_ *testing.T, r *workRig) {
				r.warmUp()
				first := r.busiest()
				lost := r.workingOn(first)
				if p == perKeyClients || p == ownPartitions {
					lost = lost[2:]
				}
				r.setFault(brokenEverywhere)
				r.disconnect(badKeys(lost...))
				r.wantCalm(45*time.Second, 2*len(lost))
				r.wantCalm(25*time.Second, 0)
				r.wantCalm(time.Minute, 2*len(lost))
				r.wantAllReady()
				r.setFault(brokenOn())
				r.within(2*time.Minute, "the node works again", func() bool { return r.allWork() && len(r.workingOn(first)) > 0 })
			})
		})
	}
}

// A password that is rotated while a node is unfit stops at most one trial and the keys that the node gave.
func TestFailingWork_RotationDuringTrials(t *testing.T) {
	inPlacements(t, allPlacements(), ownPartitions, func(t *testing.T, r *workRig) {
		r.warmUp()
		share := len(r.workingOn(1))
		r.inflict(brokenOn(1))
		r.awaitUnfit(1)
		r.setFault(brokenEverywhere)
		time.Sleep(time.Minute)
		trial := r.keys - len(r.workingOn(r.workers...))
		time.Sleep(time.Duration(harness.Scale(3, 25)) * time.Minute)
		if down := r.keys - len(r.workingOn(r.workers...)); down > share+trial {
			t.Errorf("%d keys are down, want at most the node's %d and the first trial's %d", down, share, trial)
		}
	})
}

// An outage that reaches the nodes one after another moves nothing, and neither does its end. A process
// that starts during such an outage is ready.
func TestFailingWork_SharedOutage(t *testing.T) {
	for timeout, usual := range map[time.Duration]workPlacement{0: perKeyClients, 3 * time.Second: ownPartitions} {
		t.Run(fmt.Sprint("Timeout", timeout), func(t *testing.T) {
			inPlacements(t, allPlacements(), usual, func(_ *testing.T, r *workRig) {
				r.timeout = timeout
				r.warmUp()
				for i := range r.workers {
					r.inflict(brokenOn(r.workers[:i+1]...))
					time.Sleep(2 * time.Second)
				}
				r.wantCalm(45*time.Second, 0)
				r.wantAllReady()
				r.wantHealth("keep failing")
				r.setFault(brokenOn())
				r.wantCalm(35*time.Second, 0)
				r.wantHealth("")

				r.inflict(brokenEverywhere)
				r.replace(1, 0, brokenEverywhere)
				r.within(3*time.Second, "the node is ready", func() bool { return r.passes(1, "/readyz") })
			})
		})
	}
}

// A few bad keys move nothing, beside paused and finished keys too.
func TestFailingWork_BadKeys(t *testing.T) {
	inPlacements(t, append(taskPlacements(), ownPartitions), perKeyClients, func(t *testing.T, r *workRig) {
		r.warmUp()
		keys := r.workingOn(r.busiest())
		r.inflict(func(_ int, key string) error {
			if slices.Contains(keys[2:5], key) {
				return errFinish
			}
			return badKeys(keys[:2]...)(0, key)
		})
		if set := r.sets[1]; set != nil {
			r.must(set.Pause(t.Context(), keys[5]))
			time.Sleep(time.Second)
			r.takeCounts()
		}
		r.wantCalm(time.Minute, 0)
		r.wantAllReady()
		r.wantHealth("")
	})
}

// Keys that wait for their start, and tasks on demand that have become idle, are no failures.
func TestFailingWork_KeysThatDoNotRun(t *testing.T) {
	t.Run("Unstarted", func(t *testing.T) {
		inPlacements(t, taskPlacements(), perKeyClients, func(_ *testing.T, r *workRig) {
			r.opts.MaxStarting = 1
			r.warmUp()
			r.wantCalm(40*time.Second, 0)
			r.wantAllReady()
			r.wantHealth("")
		})
	})
	t.Run("Idle", func(t *testing.T) {
		inPlacements(t, []workPlacement{onShards, inPool}, inPool, func(t *testing.T, r *workRig) {
			r.opts.OnDemand, r.opts.IdleTimeout = true, 2*time.Second
			r.warmUp()
			r.setFault(brokenEverywhere)
			handler := r.sets[1].Forward(func(q *http.Request) string { return q.URL.Path })
			for k := range 100 {
				q := httptest.NewRequestWithContext(harness.Within(t, time.Second), http.MethodGet, fmt.Sprint("/", k), nil)
				go handler.ServeHTTP(httptest.NewRecorder(), q) // Stops at its deadline.
			}
			r.wantCalm(40*time.Second, 0)
			r.wantHealth("")
			r.mu.Lock()
			defer r.mu.Unlock()
			if failed := len(r.holder) - r.keys; failed < r.keys/2 {
				t.Errorf("only %d tasks ran on demand, want most of the node's keys", failed)
			}
		})
	})
}

// In a set with fewer keys than nodes, a bad key moves rarely and halts no rollout.
func TestFailingWork_SmallSet(t *testing.T) {
	inPlacements(t, allPlacements(), perKeyClients, func(_ *testing.T, r *workRig) {
		if r.placement != ownShards {
			r.keys = 3
		}
		r.warmUp()
		alone := slices.IndexFunc(r.workers, func(i int) bool { return len(r.workingOn(i)) == 1 })
		if alone < 0 {
			alone = slices.Index(r.workers, r.busiest())
		}
		fault := badKeys(r.workingOn(r.workers[alone])[0])
		r.inflict(fault)
		r.wantCalm(2*time.Minute, 4)
		r.wantAllReady()
		for _, i := range r.workers {
			r.replace(i, 0, fault)
			r.within(45*time.Second, "the node is ready", func() bool { return r.passes(i, "/readyz") })
		}
		time.Sleep(time.Minute)
		r.takeCounts()
		r.wantCalm(time.Minute, 2)
	})
}

// A broken process never passes the probes, also before its work has arrived. Its fix passes within 15 s.
func TestFailingWork_Rollout(t *testing.T) {
	for name, c := range map[string]struct {
		usual         workPlacement
		beside        bool
		down, timeout time.Duration
	}{
		"AtOnce":      {usual: perKey},
		"TenSeconds":  {usual: inPool, timeout: 10 * time.Second},
		"LongRestart": {usual: onShards, down: 45 * time.Second},
		"SeveralSets": {usual: ownPartitions, beside: true},
	} {
		t.Run(name, func(t *testing.T) {
			inPlacements(t, allPlacements(), c.usual, func(_ *testing.T, r *workRig) {
				r.beside, r.timeout = c.beside, c.timeout
				r.warmUp()
				i := r.busiest()
				r.replace(i, c.down, brokenOn(i))
				r.wantHalted(i, 80*time.Second)
				r.replace(i, 0, brokenOn())
				r.within(15*time.Second, "the fix is ready", func() bool { return r.passes(i, "/readyz") })
				r.within(3*time.Second, "the fix has started", func() bool { return r.passes(i, "/startupz") })
			})
		})
	}
}

// A new node without a volume halts a rollout too, although its replicas come late.
func TestFailingWork_EphemeralNewcomer(t *testing.T) {
	o := &nodetest.Options{Shards: 4, Config: func(_ int, c *node.Config) { c.Ephemeral = true }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		r := newWorkRig(onShards)
		r.Cluster, r.t, r.workers, r.fault = c, t, []int{0, 1, 2}, brokenOn(3)
		r.warmUp()
		r.start(r.Add(nil))
		r.wantHalted(3, 80*time.Second)
	})
}

// A cold start does not wait, even with a broken release, and neither does the first process with the fix.
// The keys then move to that process.
func TestFailingWork_ColdStartAndFix(t *testing.T) {
	inPlacements(t, allPlacements(), ownPartitions, func(_ *testing.T, r *workRig) {
		r.setFault(brokenEverywhere)
		r.startAll()
		r.wantAllReady()
		time.Sleep(15 * time.Second)
		for k, i := range r.workers {
			r.replace(i, 0, brokenOn(r.workers[k+1:]...))
			r.within(15*time.Second, "the fix is ready", func() bool { return r.passes(i, "/readyz") })
			time.Sleep(25 * time.Second)
			r.wantAllReady()
		}
		r.within(0, "all keys work", r.allWork)
		r.wantHealth("")
	})
}

// The probes do not wait for a process that is due no work, or whose runs return nil.
func TestFailingWork_NothingToAwait(t *testing.T) {
	t.Run("NoWork", func(t *testing.T) {
		inPlacements(t, append(taskPlacements(), ownPartitions), perKeyClients, func(_ *testing.T, r *workRig) {
			r.keys = 1
			r.warmUp()
			i := r.workers[(slices.Index(r.workers, r.busiest())+1)%4]
			r.replace(i, 0, brokenOn())
			r.within(5*time.Second, "the node is ready or has the key", func() bool { return r.passes(i, "/readyz") || len(r.workingOn(i)) > 0 })
		})
	})
	t.Run("Finished", func(t *testing.T) {
		inPlacements(t, allPlacements(), ownShards, func(_ *testing.T, r *workRig) {
			finish := func(int, string) error { return errFinish }
			r.setFault(finish)
			r.warmUp()
			r.replace(1, 0, func(i int, key string) error { return cmp.Or(brokenOn(1)(i, key), errFinish) })
			r.wantHalted(1, 10*time.Second)
			r.awaitUnfit(1)
			r.replace(1, 0, finish)
			r.within(5*time.Second, "the node is ready", func() bool { return r.passes(1, "/readyz") })
		})
	})
}

// With IgnoreFailingWork, nothing moves or waits.
func TestFailingWork_Ignored(t *testing.T) {
	withWorkRig(t, perKeyClients, func(c *node.Config) { c.IgnoreFailingWork = true }, func(_ *testing.T, r *workRig) {
		r.warmUp()
		r.replace(1, 0, brokenOn(1))
		time.Sleep(3 * time.Second)
		r.wantAllReady()
		r.takeCounts()
		r.wantCalm(time.Minute, 0)
	})
}

// Among more workers than a survey asks at first, a node finds its moved key and gets its trial.
func TestFailingWork_LargePool(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") == "" {
		t.Skip("the nightly run covers this test")
	}
	withWorkRig(t, ownPartitions, nil, func(_ *testing.T, r *workRig) {
		for len(r.workers) < r.keys {
			r.workers = append(r.workers, harness.AddClient(r.Cluster))
		}
		r.warmUp()
		r.inflict(brokenOn(1))
		r.awaitUnfit(1)
		r.setFault(brokenOn())
		r.within(time.Minute, "the node works again", func() bool { return r.Node(1).Unfit() == "" && len(r.workingOn(1)) > 0 })
	})
}

// A halted rollout does not resume because the peers have no working runs for a while.
func TestFailingWork_HaltOutlastsOutages(t *testing.T) {
	withWorkRig(t, perKeyClients, nil, func(_ *testing.T, r *workRig) {
		r.warmUp()
		r.replace(1, 0, brokenOn(1))
		r.awaitUnfit(1)
		r.inflict(brokenEverywhere)
		r.wantHalted(1, 10*time.Second)
		r.setFault(brokenOn(1))
		r.Kill(0)
		time.Sleep(40 * time.Second)
		r.Restart(0)
		r.wantHalted(1, 40*time.Second)
	})
}
