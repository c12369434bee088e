//go:build integration

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An owner that stalls and resumes expires no session that was renewed at its successor.
//
// See https://github.com/etcd-io/etcd/issues/15247.
func TestSession_NotExpiredByStalledOwner(t *testing.T) {
	for _, tt := range []struct {
		name       string
		hang, wake func(c *nodetest.Cluster, i int)
	}{
		{"Disk", func(c *nodetest.Cluster, i int) { c.Disk(i).Stall() }, func(c *nodetest.Cluster, i int) { c.Disk(i).Resume() }},
		{"Process", (*nodetest.Cluster).Pause, (*nodetest.Cluster).Resume},
		{"Network", (*nodetest.Cluster).Isolate, func(c *nodetest.Cluster, _ int) { c.Heal() }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			// The TTL outlasts a failover; the hang outlasts the TTL.
			harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(8 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
				for range 5 {
					c.Add(func(c *node.Config) { c.NoReplicas = true })
				}
				c.AwaitReady()
				for round := range 2 {
					owner := c.AwaitOwner(1)
					holders := harness.Others(c, owner)
					var locks []*node.Lock
					for _, i := range holders {
						locks = append(locks, harness.MustLock(t, c.Node(i).ShardAt(1), fmt.Sprintf("l%d-%d", round, i)))
					}
					tt.hang(c, owner)
					harness.MustPut(t, c.Node(holders[0]).ShardAt(1), "k", "v") // a hanging disk shows only when something is written
					time.Sleep(20 * time.Second)
					if next := c.Owner(1); next == owner || next < 0 {
						t.Fatalf("owner while node %d hangs: got %d, want another", owner, next)
					}
					tt.wake(c, owner)
					time.Sleep(10 * time.Second)
					for k, l := range locks {
						if err := l.Check(); err != nil || harness.IsDone(l) {
							t.Errorf("lock of node %d after the former owner came back: %v", holders[k], err)
						}
						if err := l.Unlock(t.Context()); err != nil {
							t.Errorf("unlock: %v", err)
						}
					}
				}
			})
		})
	}
}

// A holder detects its loss within the TTL from its own clock, without any network reply. This
// holds for every kind of partition, and whether or not the holder owns the shard.
//
// See https://github.com/etcd-io/etcd/issues/5571.
func TestSession_LossIsDetectedByLocalClock(t *testing.T) {
	const ttl = 3 * time.Second
	for _, tt := range []struct {
		name string
		cut  func(c *nodetest.Cluster, i int)
	}{
		{"BlackHole", (*nodetest.Cluster).Isolate},
		{"Pause", (*nodetest.Cluster).Pause},
		{"NothingGoesOut", func(c *nodetest.Cluster, i int) {
			for _, k := range harness.Others(c, i) {
				c.PartitionOneWay(i, k)
			}
		}},
		{"NothingComesIn", func(c *nodetest.Cluster, i int) {
			for _, k := range harness.Others(c, i) {
				c.PartitionOneWay(k, i)
			}
		}},
		{"Rejected", func(c *nodetest.Cluster, i int) {
			for _, k := range harness.Others(c, i) {
				c.Reject(i, k)
			}
		}},
		{"Suspend", func(c *nodetest.Cluster, i int) { c.StepClock(i, ttl) }},
	} {
		for _, at := range []string{"Owner", "Other"} {
			t.Run(tt.name+at, func(t *testing.T) {
				harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
					i, limit := c.AwaitOwner(1), ttl+harness.OwnerLease
					if at == "Other" {
						i, limit = (i+1)%3, ttl // an owner renews its own sessions as long as its lease lasts
					}
					l := harness.MustLock(t, c.Node(i).ShardAt(1), "l")
					c.Track("l", l)
					time.Sleep(5 * time.Second)
					ctx := l.Context(t.Context())
					cut := time.Now()
					tt.cut(c, i)
					harness.WantLost(t, "lock", l, cut, limit)
					if got := context.Cause(ctx); !errors.Is(got, node.ErrLost) {
						t.Errorf("cause of the lock's context: got %v, want ErrLost", got)
					}
					next, err := c.Node((i+1)%3).ShardAt(1).Lock(harness.Within(t, time.Minute), "l", nil)
					if err != nil {
						t.Fatalf("lock elsewhere: %v", err)
					}
					c.Track("l", next)
				})
			})
		}
	}
}

// A waiter whose session ends in the queue gets an error and never the lock. The next waiter gets
// the lock at once, whatever Grace the dead waiter asked for.
//
// See https://github.com/etcd-io/etcd/issues/11456.
func TestLock_NotGrantedToDeadWaiter(t *testing.T) {
	const ttl = 3 * time.Second
	for _, tt := range []struct {
		name string
		held time.Duration // how long the holder keeps the lock after the waiter was cut off
		free time.Duration // how long after that the next may have to wait
	}{
		{"SessionEndedBeforeUnlock", 2 * ttl, 100 * time.Millisecond},
		{"SessionEndsAfterUnlock", ttl / 2, ttl},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
				owner := c.AwaitOwner(1)
				b := (owner + 1) % 3
				third := c.Node((owner + 2) % 3).ShardAt(1)
				l := harness.MustLock(t, c.Node(owner).ShardAt(1), "l")
				c.Track("l", l)
				dead := make(chan error, 1)
				go func() { // stops when node b's session is lost
					x, err := c.Node(b).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{Grace: time.Hour})
					if err == nil {
						c.Track("l", x)
					}
					dead <- err
				}()
				time.Sleep(time.Second)
				type got struct {
					l   *node.Lock
					err error
				}
				next := make(chan got, 1)
				go func() { // stops when the lock is granted
					l, err := third.Lock(t.Context(), "l", nil)
					next <- got{l, err}
				}()
				time.Sleep(time.Second)
				c.Pause(b)
				cut := time.Now()
				time.Sleep(tt.held)
				if err := l.Unlock(t.Context()); err != nil {
					t.Fatalf("unlock: %v", err)
				}
				freed := time.Now()
				g := <-next
				if took := time.Since(freed); g.err != nil || took > tt.free {
					t.Errorf("lock behind a dead waiter: %v after %v, want it within %v", g.err, took, tt.free)
				} else {
					c.Track("l", g.l)
				}
				harness.WantErr(t, "lock of the dead waiter", <-dead, node.ErrLost)
				if took := time.Since(cut); took > max(ttl, tt.held+tt.free) {
					t.Errorf("the dead waiter was told after %v, want at most %v", took, ttl)
				}
				c.Resume(b)
				time.Sleep(ttl)
			})
		})
	}
}

// If a holder's clock hides a pause, its token alone fences it: both a guarded write and a write to
// an external resource are rejected. If the clock shows the pause, the holder learns of the loss
// before any call succeeds.
func TestLock_PausedHolderIsFenced(t *testing.T) {
	const ttl = 3 * time.Second
	for _, hidden := range []bool{false, true} {
		t.Run(fmt.Sprintf("Hidden=%v", hidden), func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
				owner := c.AwaitOwner(1)
				a, b := (owner+1)%3, (owner+2)%3
				sa, sb := c.Node(a).ShardAt(1), c.Node(b).ShardAt(1)
				res := c.Resource()
				la := harness.MustLock(t, sa, "l")
				if err := errors.Join(res.Write(la.Token(), "a")); err != nil {
					t.Fatal(err)
				}
				if _, err := sa.Guarded(la).Put(t.Context(), "k", []byte("a"), nil); err != nil {
					t.Fatalf("guarded put of the holder: %v", err)
				}
				if hidden {
					c.Freeze(a)
				}
				c.Pause(a)
				time.Sleep(5 * time.Second)
				lb := harness.MustLock(t, sb, "l")
				if lb.Token() <= la.Token() {
					t.Errorf("token of the next grant: got %d after %d", lb.Token(), la.Token())
				}
				if _, err := sb.Guarded(lb).Put(t.Context(), "k", []byte("b"), nil); err != nil {
					t.Fatalf("guarded put of the next holder: %v", err)
				}
				if err := res.Write(lb.Token(), "b"); err != nil {
					t.Fatal(err)
				}
				if err := la.Check(); hidden != (err == nil) {
					t.Errorf("check of the paused holder: got %v, hidden pause: %v", err, hidden)
				}
				c.Resume(a)
				_, err := sa.Guarded(la).Put(harness.Within(t, 20*time.Second), "k", []byte("late"), nil)
				harness.WantErr(t, "guarded put of the paused holder", err, node.ErrFenced)
				harness.WantErr(t, "write to the resource of the paused holder", res.Write(la.Token(), "late"), node.ErrFenced)
				if r, err := sb.Get(t.Context(), "k"); err != nil || string(r.Value) != "b" || res.Value() != "b" {
					t.Errorf("got %q, %v and %q at the resource, want b", r.Value, err, res.Value())
				}
				c.Thaw(a)
			})
		})
	}
}

// An Unlock loses its reply and is retried after the same process has locked again. The retry does
// not affect the new hold.
//
// See https://github.com/etcd-io/etcd/issues/22082.
func TestLock_LateUnlockLeavesNewHold(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		a, b := (owner+1)%3, (owner+2)%3
		s := c.Node(a).ShardAt(1)
		old := harness.MustLock(t, s, "l")
		c.Track("l", old)
		for _, i := range []int{owner, b} {
			c.PartitionOneWay(i, a)
		}
		harness.WantErr(t, "unlock without an answer", old.Unlock(harness.Within(t, 300*time.Millisecond)), node.ErrUnknown)
		harness.WantErr(t, "check of a hold whose unlock was sent", old.Check(), node.ErrNotHeld)
		c.Heal()
		l, err := c.Node(b).ShardAt(1).TryLock(t.Context(), "l", nil)
		if err != nil {
			t.Fatalf("the unlock was not done: %v", err)
		}
		if err := l.Unlock(t.Context()); err != nil {
			t.Fatalf("unlock: %v", err)
		}
		fresh := harness.MustLock(t, s, "l")
		if err := old.Unlock(t.Context()); err != nil && !errors.Is(err, node.ErrNotHeld) {
			t.Errorf("old unlock again: got %v, want nil or ErrNotHeld", err)
		}
		if err := fresh.Check(); err != nil {
			t.Errorf("check of the new hold: %v", err)
		}
		_, err = c.Node(b).ShardAt(1).TryLock(t.Context(), "l", nil)
		harness.WantErr(t, "try lock elsewhere", err, node.ErrHeld)
		harness.WantErr(t, "check of the old hold", old.Check(), node.ErrNotHeld)
	})
}

// A Lock call that is cancelled at any instant leaves no hold without a handle. Anything granted is
// released within a renewal interval.
//
// See https://github.com/apache/curator/issues/600.
func TestLock_CancelLeavesNoOrphan(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		a, b := c.Node((owner+1)%3).ShardAt(1), c.Node((owner+2)%3).ShardAt(1)
		rng := rand.New(rand.NewPCG(1, 20))
		cancelled := 0
		for k := range harness.Scale(200, 10_000) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rng.Int64N(int64(8*time.Millisecond))))
			l, err := a.Lock(ctx, "l", nil)
			cancel()
			if err == nil {
				if err := l.Unlock(t.Context()); err != nil {
					t.Fatalf("round %d: unlock: %v", k, err)
				}
				continue
			}
			cancelled++
			next, err := b.Lock(harness.Within(t, 5*time.Second/4), "l", nil)
			if err != nil {
				t.Fatalf("round %d: lock elsewhere after a cancelled lock: %v", k, err)
			}
			if err := next.Unlock(t.Context()); err != nil {
				t.Fatalf("round %d: unlock: %v", k, err)
			}
		}
		if cancelled == 0 {
			t.Error("no lock was cancelled: the test tests nothing")
		}
	})
}

// When packets are silently dropped, locks and ownerships report their loss one TTL after the last
// renewal: at most 100 ms later, and not much earlier.
//
// See https://github.com/hashicorp/consul/issues/18271.
func TestSession_SilentDropIsDetectedInTime(t *testing.T) {
	const ttl = 3 * time.Second
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
		rng := rand.New(rand.NewPCG(1, 23))
		for round := range 8 {
			owner := c.AwaitOwner(1)
			i := (owner + round%2) % 3 // the owner in turn with another
			l := harness.MustLock(t, c.Node(i).ShardAt(1), "l")
			c.Track("l", l)
			time.Sleep(2*time.Second + time.Duration(rng.Int64N(int64(time.Second))))
			o, owned := c.Node(i).ShardAt(1).Owned()
			began := time.Now()
			for _, k := range harness.Others(c, i) {
				c.Drop(i, k)
			}
			limit := ttl
			if owned {
				harness.WantLost(t, "ownership", o, began, harness.OwnerLease)
				limit += harness.OwnerLease // so long it renews its own sessions
			}
			if took := harness.WantLost(t, "lock", l, began, limit); took < ttl/2 {
				t.Errorf("lock: lost after %v of a TTL of %v", took, ttl)
			}
			c.Heal()
			c.AwaitReady()
		}
	})
}
