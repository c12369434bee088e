//go:build integration

package locks_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A dead holder's lock is free within its TTL plus a failover allowance of two TTLs, however often
// the shard changes owner, with or without a release. A restart of all nodes counts as one more
// failover.
//
// See https://github.com/etcd-io/etcd/issues/9888.
func TestTTL_NotRestartedByFailover(t *testing.T) {
	const ttl = 3 * time.Second
	everySecond := func(t *testing.T, c *nodetest.Cluster, move func(n *node.Node, to string), free <-chan time.Duration) {
		for k := range 20 {
			select {
			case d := <-free:
				t.Logf("free after %v and %d transfers", d, k)
				return
			case <-time.After(time.Second):
			}
			if i := c.Owner(1); i >= 0 {
				move(c.Node(i), c.Node((i+1)%3).ID())
			}
		}
		t.Logf("free after %v, with all transfers", <-free)
	}
	for _, tt := range []struct {
		name  string
		limit time.Duration
		fail  func(t *testing.T, c *nodetest.Cluster, free <-chan time.Duration)
	}{
		{"HandedOver", ttl + ttl/2, func(t *testing.T, c *nodetest.Cluster, free <-chan time.Duration) {
			everySecond(t, c, func(n *node.Node, to string) { harness.Inspect(n).HandOver(1, to) }, free)
		}},
		{"Deposed", 3 * ttl, func(t *testing.T, c *nodetest.Cluster, free <-chan time.Duration) {
			everySecond(t, c, func(n *node.Node, to string) { _ = harness.Inspect(n).Transfer(1, to) }, free)
		}},
		{"ThreeKills", 3*ttl + 3*4*time.Second, func(t *testing.T, c *nodetest.Cluster, free <-chan time.Duration) {
			for range 3 {
				i := c.AwaitOwner(1)
				c.Kill(i)
				c.Restart(i)
				c.AwaitOwner(1)
			}
			<-free
		}},
		{"AllRestarted", 2*ttl + 2*4*time.Second, func(t *testing.T, c *nodetest.Cluster, free <-chan time.Duration) {
			for i := range 3 {
				c.Kill(i)
			}
			for i := range 3 {
				c.Restart(i)
			}
			<-free
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				holder := harness.AddClient(c)
				waiter := c.Node(harness.AddClient(c)).ShardAt(1)
				harness.LockFor(t, c.Node(holder).ShardAt(1), "l", ttl)
				for round := range 3 {
					time.Sleep(ttl + time.Duration(round)*ttl/12) // at a moment between two renewals
					took := dieAndFail(t, c, holder, waiter, func(free <-chan time.Duration) { tt.fail(t, c, free) })
					if took > tt.limit || took < ttl-ttl/4-60*time.Millisecond {
						t.Errorf("round %d: granted after %v, want %v to %v", round, took, ttl-ttl/4, tt.limit)
					}
					c.Restart(holder)
					c.AwaitReady()
					time.Sleep(5 * time.Second)
					harness.LockFor(t, c.Node(holder).ShardAt(1), "l", ttl)
				}
			})
		})
	}
}

// A dead holder's lock with a long TTL is freed in time although no ownership lasts half the TTL. A
// session's idle time under earlier owners counts too.
//
// See https://github.com/etcd-io/etcd/issues/9888.
func TestTTL_CountsAcrossShortOwnerships(t *testing.T) {
	const ttl = time.Minute
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		holder := harness.AddClient(c)
		waiter := c.Node(c.AwaitOwner(1)).ShardAt(1)
		harness.LockFor(t, c.Node(holder).ShardAt(1), "l", ttl)
		took := dieAndFail(t, c, holder, waiter, func(free <-chan time.Duration) {
			meanwhile(free, func() { c.StepClock(c.AwaitOwner(1), 2*time.Second) }) // longer than its lease
		})
		if took > 3*ttl || took < ttl-ttl/4-60*time.Millisecond {
			t.Errorf("granted after %v, want %v to %v", took, ttl-ttl/4, 3*ttl)
		}
	})
}

// A Grace period continues under each new owner. Meanwhile Locks reports it, and an operator can
// end it.
func TestLockOptions_Grace_ManyOwners(t *testing.T) {
	const grace = time.Minute
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for _, forced := range []bool{false, true} {
			holder := harness.AddClient(c)
			waiter := c.Node(c.AwaitOwner(1)).ShardAt(1)
			l, err := c.Node(holder).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{Grace: grace})
			if err != nil {
				t.Fatal(err)
			}
			took := dieAndFail(t, c, holder, waiter, func(free <-chan time.Duration) {
				meanwhile(free, func() {
					i := c.AwaitOwner(1)
					for info, err := range c.Node(i).ShardAt(1).Locks(t.Context(), "l") {
						if err != nil || info.Closed != l.Token() {
							t.Errorf("lock whose holder died: got %+v, %v, want it closed by %d", info, err, l.Token())
						}
					}
					if forced {
						if err := waiter.ForceRelease(t.Context(), "l", l.Token()); err != nil {
							t.Errorf("end a grace: %v", err)
						}
						return
					}
					for _, k := range harness.Others(c, i) {
						if c.Node(k) != nil {
							harness.Inspect(c.Node(i)).HandOver(1, c.Node(k).ID())
						}
					}
				})
			})
			low, high := grace, grace*3/2
			if forced {
				low, high = 20*time.Second, 21*time.Second
			}
			if took < low || took > high {
				t.Errorf("forced %v: granted after %v, want %v to %v", forced, took, low, high)
			}
			c.Restart(holder)
			c.AwaitReady()
		}
	})
}

// A Grace period ends even if no owner lasts long enough to record its progress.
func TestLockOptions_Grace_ShortOwnerships(t *testing.T) {
	const grace = 2 * time.Minute
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		holder := harness.AddClient(c)
		if _, err := c.Node(holder).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{Grace: grace}); err != nil {
			t.Fatal(err)
		}
		c.Kill(holder)
		died := time.Now()
		took := make(chan time.Duration, 1)
		go func() { // stops when the lock is free
			if _, err := c.Node(0).ShardAt(1).Lock(t.Context(), "l", nil); err != nil {
				t.Error(err)
			}
			took <- time.Since(died)
		}()
		for time.Since(died) < 2*grace && len(took) == 0 {
			time.Sleep(5 * time.Second)
			i := c.AwaitOwner(1)
			harness.Inspect(c.Node(i)).HandOver(1, c.Node((i+1)%3).ID())
		}
		if got := <-took; got < grace || got > grace*3/2 {
			t.Errorf("granted after %v, want %v to %v", got, grace, grace*3/2)
		}
	})
}
