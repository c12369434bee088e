//go:build integration

package ownership_test

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Writes on the owner keep their place in a queue that takes longer than one attempt. Each waits
// only for those ahead of it and is proposed once.
func TestShard_Write_LongQueueAtTheOwner(t *testing.T) {
	const callers, each = 40, 100 * time.Millisecond
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		n := h.Node(owner)
		s := n.ShardAt(1)
		harness.MustPut(t, s, "k", "v") // the session is there
		end := h.DelayEntries(each)
		before := n.Stats().Proposals
		until := time.Now().Add(10 * time.Second)
		x := harness.FullEntry()
		var mu sync.Mutex // guards answers and slowest
		var answers uint64
		var slowest time.Duration
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() { // stops after 10 s, and what its last write takes
				for time.Now().Before(until) {
					began := time.Now()
					if _, err := s.Txn(harness.Within(t, time.Minute), x); err != nil {
						t.Errorf("transaction: %v", err)
						return
					}
					mu.Lock()
					answers++
					slowest = max(slowest, time.Since(began))
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		end()
		if slowest > callers*each*5/4 {
			t.Errorf("the slowest transaction took %v, while %d take %v", slowest, callers, callers*each)
		}
		if proposed := n.Stats().Proposals - before; answers*10 < proposed*8 {
			t.Errorf("%d answers of %d proposals, want 80 %% at least", answers, proposed)
		}
	})
}

// Writes that wait on an owner whose commit loop hangs are retried when the ownership ends.
func TestShard_Put_OwnershipEndsBeforeTheAnswer(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		s := h.Node(owner).ShardAt(1)
		harness.MustPut(t, s, "k", "v") // the session is there
		stuck := harness.NewBreakpoint()
		var hung atomic.Bool
		h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			if harness.WritesTo(e, "taken") && hung.CompareAndSwap(false, true) {
				stuck.Block(e)
			}
			return next()
		})
		var wg sync.WaitGroup
		put := func(key string) {
			wg.Go(func() { // stops when it is done
				if _, err := s.Put(harness.Within(t, 10*time.Second), key, nil, nil); err != nil {
					t.Errorf("put %q: %v", key, err)
				}
			})
		}
		put("taken")
		stuck.Await(t, "put")
		put("queued")
		time.Sleep(10 * time.Millisecond)
		h.StepClock(owner, harness.OwnerLease)
		began := time.Now()
		wg.Wait()
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the puts were done %v after the ownership had ended", took)
		}
		stuck.Release()
	})
}

// A dead replica is replaced even if the shard is so busy that a write waits longer than an
// election takes.
func TestHealing_LongQueue(t *testing.T) {
	harness.RunGated(t, harness.ReplaceAfter(10*time.Second), func(t *testing.T, h *harness.Gated) {
		h.Add(nil)
		time.Sleep(20 * time.Second)
		owner := h.AwaitOwner(1)
		dead := harness.Others(h.Cluster, owner, 3)[0]
		gone := h.Node(dead).ID()
		end := h.DelayEntries(100 * time.Millisecond)
		stop := h.KeepBusy(owner, 15)
		h.Kill(dead)
		began := time.Now()
		healed := func() bool {
			voters := harness.Inspect(h.Node(owner)).Voters(1)
			return len(voters) == 3 && !slices.Contains(voters, gone)
		}
		for !healed() && time.Since(began) < 2*time.Minute {
			time.Sleep(time.Second)
		}
		if !healed() {
			t.Errorf("voters after %v: %v, want three without %s", time.Since(began), harness.Inspect(h.Node(owner)).Voters(1), gone)
		}
		stop()
		end()
	})
}

// A node can open its first session with a shard although the owner's queue takes longer than one
// attempt, and several attempts take longer than the session's TTL.
func TestShard_Put_FirstBehindALongQueue(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		end := h.DelayEntries(100 * time.Millisecond)
		stop := h.KeepBusy(owner, 25)
		if _, err := h.Node(harness.Others(h.Cluster, owner)[0]).ShardAt(1).Put(harness.Within(t, 20*time.Second), "first", nil, nil); err != nil {
			t.Errorf("the first put of a node: %v", err)
		}
		stop()
		end()
	})
}

// A short RequestTimeout limits only calls without a deadline. Other calls succeed even if an entry
// takes longer, or the queue takes longer than one attempt.
func TestShard_Put_ShortRequestTimeout(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		i := h.Add(func(c *node.Config) { c.NoReplicas, c.RequestTimeout = true, 50*time.Millisecond })
		h.AwaitReady()
		s := h.Node(i).ShardAt(1)
		end := h.DelayEntries(100 * time.Millisecond)
		if _, err := s.Put(harness.Within(t, 10*time.Second), "first", nil, nil); err != nil {
			t.Errorf("the first put, while entries are slow: %v", err)
		}
		stop := h.KeepBusy(h.AwaitOwner(1), 25)
		if _, err := s.Put(harness.Within(t, 30*time.Second), "second", nil, nil); err != nil {
			t.Errorf("a put behind a long queue: %v", err)
		}
		stop()
		end()
	})
}
