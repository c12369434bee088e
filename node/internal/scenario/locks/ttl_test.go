package locks_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A killed holder's lock is granted again between 0.75 TTL and TTL/0.99 after the kill, plus
// message delays and any Grace. The lower bound allows for a renewal sent a quarter of the TTL, and
// one tick, before the kill. The lock is never granted earlier than one TTL after the last renewal.
//
// See https://github.com/hashicorp/consul/issues/1172.
func TestTTL_BoundsReleaseTime(t *testing.T) {
	const grant = 30 * time.Millisecond // renewal, entry and answer on a network of 1 ms
	ttls := []time.Duration{1500 * time.Millisecond, 3 * time.Second, 5 * time.Second}
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		rng := rand.New(rand.NewPCG(1, 6))
		holder := harness.AddClient(c)
		for run := range harness.Scale(24, 200) {
			ttl, grace := ttls[run/4%3], time.Duration(run%2)*2*time.Second
			next := c.Node(c.AwaitOwner(1)).ShardAt(1)
			name := fmt.Sprint("l", run)
			l, err := c.Node(holder).ShardAt(1).Lock(t.Context(), name, &node.LockOptions{TTL: ttl, Grace: grace})
			if err != nil {
				t.Fatal(err)
			}
			c.Track(name, l) // an isolated holder trusts it to the last moment
			time.Sleep(ttl + time.Duration(rng.Int64N(int64(ttl))))
			began := time.Now()
			if isolated := run%4 < 2; isolated {
				c.Isolate(holder)
			} else {
				c.Kill(holder)
			}
			took := harness.FreeAfter(t, c, next, name, began)
			low, high := ttl-ttl/4-60*time.Millisecond+grace, harness.ExpiryBound(ttl)+grant
			if grace > 0 {
				high += harness.ExpiryBound(grace) + grant
			}
			if took < low || took > high {
				t.Errorf("run %d: TTL %v, grace %v: granted after %v, want %v to %v", run, ttl, grace, took, low, high)
			}
			c.Heal()
			if c.Node(holder) == nil {
				c.Restart(holder)
			}
			c.AwaitReady()
		}
	})
}

// meanwhile calls a function every 20 s until a lock is free or four minutes have passed.
func meanwhile(free <-chan time.Duration, do func()) {
	for range 12 {
		select {
		case <-free:
			return
		case <-time.After(20 * time.Second):
		}
		do()
	}
}

// A lock that is released during a partition longer than the session's TTL still counts as
// released, so its Grace does not apply. A lock that was only lost stays closed for its Grace.
func TestLockOptions_Grace_GivenBackWhileCutOff(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s, other := c.Node(i).ShardAt(1), c.Node(owner).ShardAt(1)
		x, err := s.Session(t.Context(), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		lock := func(s *node.Shard, ttl time.Duration, names ...string) *node.Lock {
			t.Helper()
			l, err := s.LockAll(t.Context(), names, &node.LockOptions{TTL: ttl, Grace: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		plain, own := lock(s, 0, "plain", "second"), lock(s, time.Second, "own")
		lock(s.In(x), 0, "session")
		lock(s, 0, "lost")
		c.Isolate(i)
		for name, release := range map[string]func(context.Context) error{"plain": plain.Unlock, "own": own.Unlock, "session": x.Close} {
			if release(harness.Within(t, 100*time.Millisecond)) == nil {
				t.Fatalf("the release of %s was answered: this test shows nothing", name)
			}
		}
		time.Sleep(10 * time.Second)
		c.Heal()
		for _, name := range []string{"plain", "second", "own", "session"} {
			if _, err := other.Lock(harness.Within(t, 20*time.Second), name, nil); err != nil {
				t.Errorf("lock %q after its release: %v", name, err)
			}
		}
		_, err = other.TryLock(t.Context(), "lost", nil)
		harness.WantErr(t, "lock that was lost", err, node.ErrHeld)
	})
}

// dieAndFail kills the holder of a lock, and runs fail while waiter waits for the lock. It returns
// the length of the wait.
func dieAndFail(t *testing.T, c *nodetest.Cluster, holder int, waiter *node.Shard, fail func(free <-chan time.Duration)) time.Duration {
	killed := time.Now()
	c.Kill(holder)
	free, done := make(chan time.Duration, 1), make(chan time.Duration)
	go func() { // stops when the lock is granted
		took := harness.FreeAfter(t, c, waiter, "l", killed)
		free <- took
		done <- took
	}()
	fail(free)
	return <-done
}

// A holder is partitioned until gossip declares it failed, but for less than its TTL. It keeps its
// session and its holds.
//
// See https://github.com/hashicorp/consul/issues/20424.
func TestSession_NotEndedByGossip(t *testing.T) {
	const ttl = 30 * time.Second
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for _, owns := range []bool{false, true} {
			owner := c.AwaitOwner(1)
			holder := owner
			if !owns {
				holder = (owner + 1) % 3
			}
			l := harness.LockFor(t, c.Node(holder).ShardAt(1), "l", ttl)
			c.Track("l", l)
			id, began := c.Node(holder).ID(), time.Now()
			c.Isolate(holder)
			c.Await("a verdict of gossip", func() bool {
				for _, i := range harness.Others(c, holder) {
					if slices.Contains(harness.Alive(c.Node(i)), id) {
						return false
					}
				}
				return true
			})
			if d := 5*time.Second - time.Since(began); d > 0 {
				time.Sleep(d)
			}
			if d := time.Since(began); d > ttl/2 {
				t.Fatalf("gossip took %v: the test tests nothing", d)
			}
			c.Heal()
			time.Sleep(2 * ttl)
			if err := l.Check(); err != nil || harness.IsDone(l) {
				t.Errorf("owner %v: lock after a verdict of gossip: %v", owns, err)
			}
			if err := l.Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
		}
	})
}

// Each hold follows its own TTL, not that of other holds, nodes or candidates. A hold with a long
// TTL survives a partition that ends one with a short TTL.
//
// See https://github.com/kubernetes/kubernetes/pull/114872.
func TestTTL_IsPerHold(t *testing.T) {
	o := &nodetest.Options{Config: func(i int, c *node.Config) {
		c.SessionTTL = []time.Duration{time.Second, 5 * time.Second, time.Hour}[i%3]
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		const long, short = 10 * time.Second, 1500 * time.Millisecond
		holder := harness.AddClient(c)
		s := c.Node(holder).ShardAt(1)
		keeps, loses := harness.LockFor(t, s, "long", long), harness.LockFor(t, s, "short", short)
		c.Track("long", keeps)
		c.Track("short", loses)
		time.Sleep(long)
		cut := time.Now()
		c.Isolate(holder)
		next := c.Node(c.AwaitOwner(1)).ShardAt(1)
		if took := harness.FreeAfter(t, c, next, "short", cut); took > harness.ExpiryBound(short)+50*time.Millisecond {
			t.Errorf("the short lock was free after %v", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), long/2)
		defer cancel()
		if l, err := next.Lock(ctx, "long", &node.LockOptions{TTL: time.Second}); err == nil {
			t.Errorf("a candidate with a short TTL got the lock of a holder with a long one: token %d", l.Token())
		}
		c.Heal()
		time.Sleep(2 * long)
		if keeps.Check() != nil || loses.Check() == nil {
			t.Errorf("checks: long %v, short %v", keeps.Check(), loses.Check())
		}
	})
}
