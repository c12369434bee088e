//go:build integration

package ownership_test

import (
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The owner's machine disappears silently. A node without a replica searches for the next owner
// once, and its calls are fast from then on.
func TestRemote_OwnerLostPower(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(harness.AddClient(c)).ShardAt(1)
		gone := c.AwaitOwner(1)
		harness.MustPut(t, s, "k", "v")
		c.Isolate(gone)
		c.Await("another owner", func() bool { i := c.Owner(1); return i >= 0 && i != gone })
		time.Sleep(10 * time.Second)
		for range 100 {
			began := time.Now()
			harness.MustPut(t, s, "k", "v")
			if took := time.Since(began); took > 200*time.Millisecond {
				t.Errorf("a put took %v", took)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// A node that cannot reach the owner relays through other nodes. Its calls are fast and it keeps
// its locks, even with the shortest TTL.
func TestRemote_CutOffFromTheOwner(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		x := harness.Others(c, owner)[0]
		s := c.Node(x).ShardAt(1)
		locks := map[time.Duration]*node.Lock{}
		for _, ttl := range []time.Duration{time.Second, 1300 * time.Millisecond, 5 * time.Second} {
			locks[ttl] = harness.LockFor(t, s, ttl.String(), ttl)
		}
		time.Sleep(10 * time.Second)
		c.Drop(owner, x)
		harness.MustPut(t, s, "k", "v") // finds the way
		for range 100 {
			began := time.Now()
			harness.MustPut(t, s, "k", "v")
			if took := time.Since(began); took > 200*time.Millisecond {
				t.Errorf("a put took %v", took)
			}
			time.Sleep(100 * time.Millisecond)
		}
		for ttl, l := range locks {
			if err := l.Check(); err != nil {
				t.Errorf("lock with a TTL of %v: %v", ttl, err)
			}
		}
		if now := c.Owner(1); now != owner {
			t.Fatalf("the owner is %d now, and was %d: this test shows nothing", now, owner)
		}
		c.Heal()
	})
}

// Two of five nodes hang just before renewals are due. Locks stay held on shards that get a new
// owner in time, whatever happens to the other shards.
func TestRemote_RenewsBesideDeadShards(t *testing.T) {
	// A node that does not answer costs a renewal a twentieth of the TTL, 250 ms: two of them may be asked first.
	shards := harness.UnderRace(16, 8)
	harness.Run(t, 5, &nodetest.Options{Shards: shards, Replicas: 3}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(harness.AddClient(c))
		locks := make([]*node.Lock, shards+1)
		for i := 1; i <= shards; i++ {
			locks[i] = harness.MustLock(t, n.ShardAt(i), "l")
		}
		time.Sleep(11 * time.Second)
		moves := make([]bool, shards+1)
		for i := range locks {
			moves[i] = i > 0 && c.Owner(i) <= 1
		}
		c.Pause(0)
		c.Pause(1)
		owned := make([]time.Time, shards+1)
		for range 400 {
			for i, l := range locks {
				switch {
				case !moves[i]:
				case owned[i].IsZero() && c.Owner(i) > 1:
					owned[i] = time.Now()
				case !owned[i].IsZero() && harness.IsDone(l):
					if late := time.Since(owned[i]); late > time.Second {
						t.Errorf("shard %d: its lock was lost %v after it had an owner again", i, late)
					}
					moves[i] = false
				}
			}
			time.Sleep(20 * time.Millisecond)
		}
		c.Resume(0)
		c.Resume(1)
	})
}

// Neither the owner nor the first relay replies. A third node is tried in time to keep a lock with
// a short TTL.
func TestRemote_TwoAreSilent(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		x := harness.AddClient(c)
		owner := c.AwaitOwner(1)
		l := harness.LockFor(t, c.Node(x).ShardAt(1), "l", time.Second)
		time.Sleep(5 * time.Second)
		c.Drop(owner, x)
		c.Drop(harness.Others(c, owner, x)[0], x)
		time.Sleep(5 * time.Second)
		if err := l.Check(); err != nil {
			t.Error(err)
		}
		c.Heal()
	})
}

// A leader that does not own its shard yet refuses calls, so they are relayed. Once it serves,
// calls go to it directly again.
func TestRemote_DirectAfterRefusal(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		first := c.AwaitOwner(1)
		asker, second := harness.Others(c, first)[0], harness.Others(c, first)[1]
		s := c.Node(asker).ShardAt(1)
		for round := range 6 { // whether a call is served by way of the third node in the end is chance
			old, next := c.Node(first), c.Node(second)
			if round%2 == 1 {
				old, next = next, old
			}
			var callers sync.WaitGroup
			until := time.Now().Add(300 * time.Millisecond)
			for range 8 {
				callers.Go(func() { // stops at until
					for time.Now().Before(until) {
						_, err := s.Put(t.Context(), "k", nil, nil)
						harness.WantErr(t, "put", err, nil)
						time.Sleep(5 * time.Millisecond)
					}
				})
			}
			harness.Inspect(old).HandOver(1, next.ID())
			callers.Wait()
			before := old.Stats().RequestsSent
			for range 20 {
				harness.MustPut(t, s, "k", "v")
			}
			if got := old.Stats().RequestsSent - before; got > 10 {
				t.Errorf("round %d: %d requests of the former owner during 20 puts, want a few of its own at most", round, got)
			}
		}
	})
}
