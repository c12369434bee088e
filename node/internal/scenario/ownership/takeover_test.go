//go:build integration

package ownership_test

import (
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// takeoverBound is how long a shard may have no owner, and so expire no sessions, while its leader
// cannot claim it. It covers five election timeouts, the last claim, the change of leader and the
// next claim.
const takeoverBound = 12 * time.Second

// A Raft leader that cannot claim the shard retries and then transfers leadership. Another node
// owns the shard within a bound and expires a dead holder's grants; Stats and Status report this.
// The failing node causes no repeated outages, and gets the shard back once it is healthy.
func TestTakeover_FailingLeaderStepsDown(t *testing.T) {
	refused := errors.New("refused")
	for name, sicken := range map[string]func(h *harness.Gated, i int){
		"ClaimsDropped": func(h *harness.Gated, i int) { h.OnClaim(i, func(func() error) error { return raft.ErrNotAppended }) },
		"ClaimsUnknown": func(h *harness.Gated, i int) {
			h.OnClaim(i, func(func() error) error { return raft.ErrOutcomeUnknown })
		},
		"ClaimsLate": func(h *harness.Gated, i int) {
			h.OnClaim(i, func(next func() error) error {
				err := next()
				time.Sleep(harness.OwnerLease)
				return err
			})
		},
		"ReadsFail": func(h *harness.Gated, i int) { h.Gates[i].OnRead(func(func() error) error { return refused }) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.RunGated(t, harness.SessionTTL(2*time.Second), func(t *testing.T, h *harness.Gated) {
				caller := h.Add(func(c *node.Config) { c.NoReplicas = true })
				h.AwaitReady()
				sick := h.AwaitOwner(1)
				harness.MustLock(t, h.Node(caller).ShardAt(1), "l")
				before := h.Node(sick).Stats().ClaimsFailed
				sicken(h, sick)
				h.StepClock(sick, harness.OwnerLease) // it leads on, and has to claim again
				began := time.Now()
				h.Isolate(caller)
				h.Await("another owner", func() bool { i := h.Owner(1); return i >= 0 && i != sick })
				if took := time.Since(began); took > takeoverBound {
					t.Errorf("no other owner for %v, want %v at most", took, takeoverBound)
				}
				if got := h.Node(sick).Status().Shards[1].Unable; got == "" {
					t.Error("the status of the sick node does not say that it could not own the shard")
				}
				harness.MustLock(t, h.Node((sick+1)%3).ShardAt(1), "l")
				if took := time.Since(began); took > takeoverBound+4*time.Second {
					t.Errorf("the lock of a dead holder was free after %v", took)
				}
				if got := h.LongestWithoutOwner(time.Minute); got > takeoverBound {
					t.Errorf("no owner for %v, want %v at most", got, takeoverBound)
				}
				st := h.Node(sick).Stats()
				st.ClaimsFailed -= before
				if st.LeadershipsGivenUp < 1 || st.LeadershipsGivenUp > 3 {
					t.Errorf("leaderships given up in a minute: got %d, want 1 to 3", st.LeadershipsGivenUp)
				}
				if st.ClaimsFailed < 3*st.LeadershipsGivenUp || st.ClaimsFailed > 20*st.LeadershipsGivenUp {
					t.Errorf("got %d failed claims for %d leaderships given up, want 3 to 20 each", st.ClaimsFailed, st.LeadershipsGivenUp)
				}
				h.ClearGate(sick)
				h.Heal()
				for began := time.Now(); h.Owner(1) != sick && time.Since(began) < 5*time.Minute; {
					time.Sleep(time.Second)
				}
				if h.Owner(1) != sick {
					t.Error("the preferred node did not get the shard back when it was well")
				}
				if got := h.Node(sick).Status().Shards[1].Unable; got != "" {
					t.Errorf("status of the owner: got %q, want that it is able", got)
				}
			})
		})
	}
}

// A leader whose claims fail a few times retries with growing pauses and then owns the shard. It
// does not transfer leadership.
func TestTakeover_RetriesWithBackoff(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		i := h.AwaitOwner(1)
		before := h.Node(i).Stats()
		var at []time.Time // touched by one goroutine, the claimer, until it owns
		const failures = 6
		h.OnClaim(i, func(next func() error) error {
			at = append(at, time.Now())
			if len(at) <= failures {
				return raft.ErrNotAppended
			}
			return next()
		})
		h.StepClock(i, harness.OwnerLease)
		lapsed := time.Now()
		h.AwaitOwnedBy(1, i)
		if took := time.Since(lapsed); took > time.Second {
			t.Errorf("no owner for %v, want 1 s at most", took)
		}
		if len(at) != failures+1 {
			t.Fatalf("got %d claims, want %d", len(at), failures+1)
		}
		if first, last := at[1].Sub(at[0]), at[failures].Sub(at[failures-1]); last < 4*first {
			t.Errorf("a first pause of %v and a last one of %v, want them to grow", first, last)
		}
		if st := h.Node(i).Stats(); st.ClaimsFailed-before.ClaimsFailed != failures || st.LeadershipsGivenUp != 0 {
			t.Errorf("got %d failed claims and %d leaderships given up, want %d and 0", st.ClaimsFailed-before.ClaimsFailed, st.LeadershipsGivenUp, failures)
		}
	})
}

// When no node can claim the shard, leadership rotates through all of them. The first node to
// recover becomes the owner.
func TestTakeover_NobodyCanOwn(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		i := h.AwaitOwner(1)
		for k := range 3 {
			h.OnClaim(k, func(func() error) error { return raft.ErrNotAppended })
		}
		h.StepClock(i, harness.OwnerLease)
		time.Sleep(time.Minute)
		for k := range 3 {
			if got := h.Node(k).Stats().LeadershipsGivenUp; got == 0 {
				t.Errorf("node %d gave up no leadership in a minute", k)
			}
		}
		well := (i + 2) % 3
		h.ClearGate(well)
		began := time.Now()
		h.Await("an owner", func() bool { return h.Owner(1) == well })
		if took := time.Since(began); took > 3*takeoverBound {
			t.Errorf("no owner %v after a node was well, want %v at most", took, 3*takeoverBound)
		}
	})
}

// A claim that returns with most of its lease used up is confirmed at once, not at the next third
// of the lease. Otherwise a shard with very many sessions, where takeovers are slow, would never
// keep an owner.
func TestTakeover_SlowClaimIsConfirmedAtOnce(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		before := harness.Total(h.Cluster, lapses)
		for i := range 3 {
			h.OnClaim(i, func(next func() error) error {
				err := next()
				time.Sleep(harness.OwnerLease * 9 / 10)
				return err
			})
		}
		for range 4 { // by chance a third of a lease may begin in time
			i := h.AwaitOwner(1)
			harness.Inspect(h.Node(i)).HandOver(1, h.Node((i+1)%3).ID())
			h.AwaitOwner(1)
			time.Sleep(harness.OwnerLease)
		}
		if got := harness.Total(h.Cluster, lapses) - before; got != 0 {
			t.Errorf("%d leases ran out after slow claims, want none", got)
		}
	})
}

func lapses(s node.Stats) uint64 { return s.OwnershipsLapsed }
