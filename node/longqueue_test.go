package node_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
)

// alone is a transaction that changes nothing, and fills an entry of its own.
func alone() (t node.Txn) {
	for i := range 128 {
		t.Then = append(t.Then, node.DeleteOp(fmt.Sprint("absent/", i)))
	}
	return t
}

// slowly has each entry of shard 1 take d more. It returns a function that ends that.
func (h *holes) slowly(d time.Duration) (end func()) {
	slow := func(_ *fsmpb.Entry, next func() error) error {
		time.Sleep(d)
		return next()
	}
	for i := range h.gates {
		h.gates[i].proposals(slow)
	}
	return func() {
		for i := range h.gates {
			h.gates[i].proposals(nil)
		}
	}
}

// busy has so many callers write at the owner without a pause, each time with an entry of their own. It returns a function that ends that.
func (h *holes) busy(owner, callers int) (end func()) {
	h.t.Helper()
	s, x := h.Node(owner).ShardAt(1), alone()
	mustPut(h.t, s, "k", "v") // the session is there
	ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Minute)
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() { // stops when cancelled
			for ctx.Err() == nil {
				if _, err := s.Txn(ctx, x); err != nil {
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// Writes at the owner keep their places in a queue that is longer than an attempt takes: none waits for longer than those before it take, and each is proposed once.
func TestShard_Write_LongQueueAtTheOwner(t *testing.T) {
	const callers, each = 40, 100 * time.Millisecond
	inHoles(t, nil, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		n := h.Node(owner)
		s := n.ShardAt(1)
		mustPut(t, s, "k", "v") // the session is there
		end := h.slowly(each)
		before := n.Stats().Proposals
		until := time.Now().Add(10 * time.Second)
		x := alone()
		var mu sync.Mutex // guards answers and slowest
		var answers uint64
		var slowest time.Duration
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() { // stops after 10 s, and what its last write takes
				for time.Now().Before(until) {
					began := time.Now()
					if _, err := s.Txn(within(t, time.Minute), x); err != nil {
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

// What waits at an owner whose commit loop hangs is asked for again when the ownership has ended.
func TestShard_Put_OwnershipEndsBeforeTheAnswer(t *testing.T) {
	inHoles(t, nil, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		s := h.Node(owner).ShardAt(1)
		mustPut(t, s, "k", "v") // the session is there
		stuck := newStopped()
		var hung atomic.Bool
		h.gates[owner].proposals(func(e *fsmpb.Entry, next func() error) error {
			if writesTo(e, "taken") && hung.CompareAndSwap(false, true) {
				stuck.hold(e)
			}
			return next()
		})
		var wg sync.WaitGroup
		put := func(key string) {
			wg.Go(func() { // stops when it is done
				if _, err := s.Put(within(t, 10*time.Second), key, nil, nil); err != nil {
					t.Errorf("put %q: %v", key, err)
				}
			})
		}
		put("taken")
		stuck.await(t, "put")
		put("queued")
		time.Sleep(10 * time.Millisecond)
		h.StepClock(owner, ownerLease)
		began := time.Now()
		wg.Wait()
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the puts were done %v after the ownership had ended", took)
		}
		stuck.release()
	})
}

// A shard that is written to without a pause, so that a write waits for longer than an election takes, gets a new replica for a dead one all the same.
func TestHealing_LongQueue(t *testing.T) {
	inHoles(t, replaceAfter(10*time.Second), func(t *testing.T, h *holes) {
		h.Add(nil)
		time.Sleep(20 * time.Second)
		owner := h.AwaitOwner(1)
		dead := others(h.Cluster, owner, 3)[0]
		gone := h.Node(dead).ID()
		end := h.slowly(100 * time.Millisecond)
		stop := h.busy(owner, 15)
		h.Kill(dead)
		began := time.Now()
		healed := func() bool {
			voters := inspect(h.Node(owner)).Voters(1)
			return len(voters) == 3 && !slices.Contains(voters, gone)
		}
		for !healed() && time.Since(began) < 2*time.Minute {
			time.Sleep(time.Second)
		}
		if !healed() {
			t.Errorf("voters after %v: %v, want three without %s", time.Since(began), inspect(h.Node(owner)).Voters(1), gone)
		}
		stop()
		end()
	})
}

// A node that has no session with a shard yet gets one though the owner's queue takes longer than an attempt, and several attempts longer than the session would last.
func TestShard_Put_FirstBehindALongQueue(t *testing.T) {
	inHoles(t, nil, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		end := h.slowly(100 * time.Millisecond)
		stop := h.busy(owner, 25)
		if _, err := h.Node(others(h.Cluster, owner)[0]).ShardAt(1).Put(within(t, 20*time.Second), "first", nil, nil); err != nil {
			t.Errorf("the first put of a node: %v", err)
		}
		stop()
		end()
	})
}

// A short RequestTimeout bounds calls without a deadline and nothing else: others get through where an entry takes longer than that, and behind a queue that takes
// longer than an attempt.
func TestShard_Put_ShortRequestTimeout(t *testing.T) {
	inHoles(t, nil, func(t *testing.T, h *holes) {
		i := h.Add(func(c *node.Config) { c.NoReplicas, c.RequestTimeout = true, 50*time.Millisecond })
		h.AwaitReady()
		s := h.Node(i).ShardAt(1)
		end := h.slowly(100 * time.Millisecond)
		if _, err := s.Put(within(t, 10*time.Second), "first", nil, nil); err != nil {
			t.Errorf("the first put, while entries are slow: %v", err)
		}
		stop := h.busy(h.AwaitOwner(1), 25)
		if _, err := s.Put(within(t, 30*time.Second), "second", nil, nil); err != nil {
			t.Errorf("a put behind a long queue: %v", err)
		}
		stop()
		end()
	})
}
