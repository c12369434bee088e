//go:build integration

package sick_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
)

// After a password's rotation, a process that crashes or is added is ready at once, if it has the release
// of its peers. Otherwise it waits, and Health names it after two minutes.
func TestGate_RestartIsNoRelease(t *testing.T) {
	release := "v1"
	withWorkers(t, perKeyClients, 3, func(c *node.Config) { c.Release = release }, func(t *testing.T, r *workRig) {
		r.warmUp()
		r.setFault(brokenEverywhere)
		r.crash(1)
		r.addWorker()
		time.Sleep(2 * time.Second)
		r.wantAllReady()

		release = "v2"
		added := r.addWorker()
		named := func() bool {
			h, err := r.Node(0).Health(t.Context())
			r.must(err)
			return strings.Contains(fmt.Sprint(h.Warnings), r.Node(added).Name()+`: its probes have waited for more than two minutes, because task set "tenants"`)
		}
		r.wantHalted(added, 100*time.Second)
		if named() {
			t.Error("Health names the process before two minutes have passed")
		}
		r.within(25*time.Second, "Health names the process", named)
		r.setFault(brokenOn())
		r.within(time.Minute, "the warning ends without a probe", func() bool { return !named() })
	})
}

// If the only node on which a set works is lost, a waiting process becomes ready after 30 s. A ready node
// of the other role does not prevent that.
func TestGate_SomeProcessStaysReady(t *testing.T) {
	t.Parallel()
	for _, p := range []workPlacement{perKey, perKeyClients} {
		t.Run(string(p), func(t *testing.T) {
			withWorkers(t, p, 3, nil, func(_ *testing.T, r *workRig) {
				r.warmUp()
				good, others := r.workers[0], r.workers[1:]
				for _, i := range others {
					r.replace(i, 0, brokenOn(others...))
					r.wantHalted(i, 35*time.Second)
				}
				r.Kill(good)
				r.wantAllHalted(others, 28*time.Second)
				r.within(15*time.Second, "a process is ready", func() bool {
					return slices.ContainsFunc(others, func(i int) bool { return r.passes(i, "/readyz") })
				})
			})
		})
	}
}

// A rollout with 100% surge stays halted through the restart of an old process and a shared outage.
func TestGate_FullSurge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		placement workPlacement
		fault     workFault
	}{"BrokenRelease": {perKey, brokenOn(3, 4, 5)}, "RotatedPassword": {perKeyClients, brokenEverywhere}} {
		t.Run(name, func(t *testing.T) {
			release := "v1"
			withWorkers(t, c.placement, 3, func(c *node.Config) { c.Release = release }, func(_ *testing.T, r *workRig) {
				r.warmUp()
				r.setFault(c.fault)
				release = "v2"
				surge := []int{r.addWorker(), r.addWorker(), r.addWorker()}
				r.wantAllHalted(surge, time.Minute)

				release = "v1"
				r.crash(1)
				r.within(5*time.Second, "the old process is ready", func() bool { return r.passes(1, "/readyz") })
				r.wantAllHalted(surge, 15*time.Second)
				r.inflict(brokenEverywhere)
				r.wantAllHalted(surge, 45*time.Second)
				r.setFault(c.fault)
				r.wantAllHalted(surge, 20*time.Second)
			})
		})
	}
}

// A broken process does not pass because its keys have overloaded all peers, or because they have come back.
func TestGate_UndoOpensNothing(t *testing.T) {
	withWorkers(t, perKeyClients, 3, nil, func(_ *testing.T, r *workRig) {
		r.warmUp()
		r.replace(1, 0, brokenOn(1))
		r.awaitUnfit(1)
		r.setLimits(workLimits{capacity: 8, collapses: true})
		r.disconnect(brokenEverywhere)
		r.within(20*time.Second, "the move is undone", func() bool { return !r.passes(1, "/readyz") && r.Node(1).Unfit() == "" })
		r.wantHalted(1, 30*time.Second)
	})
}

// A partitioned process sees no ready peer, and must still wait.
func TestGate_PartitionOpensNothing(t *testing.T) {
	inPlacements(t, []workPlacement{perKey, perKeyClients}, perKey, func(_ *testing.T, r *workRig) {
		r.warmUp()
		r.replace(1, 0, brokenOn(1))
		r.wantHalted(1, 25*time.Second)
		r.Isolate(1)
		r.wantAllHalted([]int{1}, 70*time.Second)
		r.Heal()
		r.wantHalted(1, 35*time.Second)
	})
}

// A process that has yet to be probed does not vouch for its release.
func TestGate_UnprobedPeer(t *testing.T) {
	release := "v1"
	withWorkers(t, perKeyClients, 1, func(c *node.Config) { c.Release = release }, func(_ *testing.T, r *workRig) {
		r.warmUp()
		release = "v2"
		r.setFault(brokenOn(2, 3))
		r.wantHalted(r.addWorker(), 25*time.Second)
		r.addWorker()
		r.Shutdown(1)
		r.wantHalted(2, 5*time.Second)
	})
}

func (r *workRig) wantAllHalted(nodes []int, d time.Duration) {
	r.t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(time.Second) {
		for _, i := range nodes {
			if r.passes(i, "/readyz") {
				r.t.Fatalf("node %d is ready after %v", i, time.Since(began))
			}
		}
	}
}
