package sick_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/nodetest"
)

// hiccups stalls all disks twice, and returns while the timeouts are still raised.
func (s *service) hiccups() {
	s.t.Helper()
	end := impose(s.Cluster, stalls(4500*ms, 10*sec))
	time.Sleep(25 * sec)
	end()
	time.Sleep(15 * sec)
	if got := s.Node(0).Status().Failover; got.OwnerLease < 10*sec {
		s.t.Fatalf("got %+v, want a lease of at least 10 s", got)
	}
}

// During a failover of over 10 s, a lock with a TTL of 2 s is kept, and a limiter falls back at once.
func TestHiccups_Crash(t *testing.T) {
	run(t, 1, func(t *testing.T, s *service) {
		n, rate := s.Node(3), limit.Rate{Count: 100, Per: sec, Burst: 100}
		shard := n.Shard("k")
		lock := harness.LockFor(t, shard, "k", 2*sec)
		limiter := must(limit.New(n, "l", rate, &limit.Options{Fallback: rate}))(t)
		s.hiccups()
		must(limiter.Allow(t.Context(), "k", 1))(t)
		s.Isolate(s.AwaitOwner(shard.ID()))
		began := time.Now()
		for range 3 {
			if r := must(limiter.Allow(t.Context(), "k", 1))(t); !r.Fallback || time.Since(began) > 600*ms {
				t.Errorf("got %+v after %v, want the fallback within 600 ms", r, time.Since(began))
			}
		}
		must(shard.Guarded(lock).Put(harness.Within(t, time.Minute), "k", nil, nil))(t)
		if took := time.Since(began); took < 10*sec || lock.Check() != nil {
			t.Errorf("got %v after a failover of %v, want the lock kept for over 10 s", lock.Check(), took)
		}
	})
}

// Raised timeouts do not make a shutdown exceed its deadline.
func TestHiccups_Shutdown(t *testing.T) {
	run(t, 0, func(t *testing.T, s *service) {
		s.hiccups()
		for i := range 3 {
			if err := s.Node(i).Shutdown(harness.Within(t, 20*sec)); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}

// The timeouts fall about a minute after a short event, and the status is true at that moment.
func TestHiccups_Fall(t *testing.T) {
	run(t, 0, func(t *testing.T, s *service) {
		s.hiccups()
		began := time.Now()
		for s.Node(0).Status().Failover.Cause != "" {
			if time.Since(began) > 45*sec {
				t.Fatalf("got %+v after a calm minute", s.Node(0).Status().Failover)
			}
			time.Sleep(100 * ms)
		}
		harness.MustLock(t, s.Node(0).ShardAt(1), "l")
		shown := s.Node(0).Status().Failover
		s.Kill(0)
		must(s.Node(1).ShardAt(1).Lock(harness.Within(t, max(shown.Time, shown.SessionTTL)+sec), "l", nil))(t)
	})
}

// A client that starts after the delay has ended shows the true failover time, and keeps its lock.
func TestLateClient(t *testing.T) {
	run(t, 0, func(t *testing.T, s *service) {
		end := impose(s.Cluster, syncs(2*sec))
		time.Sleep(8 * sec)
		end()
		time.Sleep(20 * sec)
		n := s.Node(harness.AddClient(s.Cluster))
		lock := harness.MustLock(t, n.ShardAt(1), "l")
		time.Sleep(sec)
		shown, began := n.Status().Failover, time.Now()
		s.wantFailover()
		if took := time.Since(began); took < 5*sec || took > shown.Time || lock.Check() != nil {
			t.Errorf("got %v after a failover of %v, want the lock kept for 5s to %v", lock.Check(), took, shown.Time)
		}
	})
}

// Nodes that are slow at different times raise no timeout.
func TestSlowAtDifferentTimes(t *testing.T) {
	for _, apart := range []time.Duration{15 * sec, 3 * time.Minute}[:harness.Scale(1, 2)] {
		t.Run(fmt.Sprint(apart), func(t *testing.T) {
			run(t, 0, func(t *testing.T, s *service) {
				for i, calm := range []time.Duration{apart, 5 * sec} {
					s.Disk(i).Slow(2 * sec)
					time.Sleep(20 * sec)
					s.Disk(i).Heal()
					time.Sleep(calm)
				}
				s.wantCalm(0, 1, 2)
				s.wantFailover()
			})
		})
	}
}

// Timeouts that short blackouts have raised do not make longer blackouts count as delays.
func TestBlackouts_NoRatchet(t *testing.T) {
	run(t, 0, func(t *testing.T, s *service) {
		for _, d := range []time.Duration{1500 * ms, 1500 * ms, 1500 * ms, 5 * sec, 5 * sec} {
			s.Isolate(0)
			s.Isolate(1)
			time.Sleep(d)
			s.Heal()
			time.Sleep(8 * sec)
		}
		if got := s.Node(2).Status().Failover; got.ElectionTimeout > 8*sec {
			t.Errorf("got %+v, want an election timeout of at most 8 s", got)
		}
	})
}

// The TTL of a dead owner's lock runs during the failover.
func TestVoters_TTLRunsDuringFailover(t *testing.T) {
	for _, held := range []time.Duration{10 * ms, 1350 * ms, 7 * sec} {
		t.Run(fmt.Sprint(held), func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				time.Sleep(3 * sec)
				first := c.AwaitOwner(1)
				c.Track("l", harness.MustLock(t, c.Node(first).ShardAt(1), "l"))
				time.Sleep(held)
				c.Isolate(first)
				c.Track("l", must(c.Node((first+1)%3).ShardAt(1).Lock(harness.Within(t, 5200*ms), "l", nil))(t))
			})
		})
	}
}

// A holder that reaches only one voter keeps its lock while the shard has no owner.
func TestVoters_Delegate(t *testing.T) {
	run(t, 1, func(t *testing.T, s *service) {
		s.hiccups()
		lock, first := harness.LockFor(t, s.Node(3).ShardAt(1), "l", 4*sec), s.AwaitOwner(1)
		s.Drop(3, (first+1)%3)
		s.Isolate(first)
		time.Sleep(10 * sec)
		if err := lock.Check(); err != nil {
			t.Error(err)
		}
	})
}

// Voters that have forgotten their promises keep the session for as long as its holder trusts them.
func TestVoters_Restart(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		first := c.AwaitOwner(1)
		lock := must(c.Node(3).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{TTL: 20 * sec}))(t)
		c.Drop(3, first)
		time.Sleep(14 * sec)
		c.Isolate(3)
		c.Kill((first + 1) % 3)
		c.Restart((first + 1) % 3)
		must(c.Node(first).ShardAt(1).Lock(harness.Within(t, time.Minute), "l", nil))(t)
		if lock.Check() == nil {
			t.Error("got the lock while its holder still trusts it")
		}
	})
}

// A TTL rises only through the log, so that restarted voters wait for all of it.
func TestVoters_LongerTTLSurvivesRestarts(t *testing.T) {
	o := &nodetest.Options{NoReplicas: 1, Config: func(_ int, c *node.Config) { c.ElectionTimeout = sec }}
	harness.Run(t, 4, o, func(t *testing.T, s *nodetest.Cluster) {
		lock := harness.MustLock(t, s.Node(3).ShardAt(1), "l")
		end := impose(s, syncs(3*sec))
		for began := time.Now(); time.Since(began) < 12*sec; {
			_, _ = s.Node(0).ShardAt(1).Put(harness.Within(t, sec), "k", nil, nil) // Only a sync shows the delay.
		}
		end()
		time.Sleep(15 * sec)
		s.Isolate(3)
		for i := range 3 {
			s.Kill(i)
			s.Restart(i)
		}
		if lock.Check() != nil {
			t.Fatal("the lock was lost before the test could use it")
		}
		must(s.Node(0).ShardAt(1).Lock(harness.Within(t, time.Minute), "l", nil))(t)
		if lock.Check() == nil {
			t.Error("got the lock while its holder still trusts it")
		}
	})
}

// A successor waits for the renewals that the last owner kept in memory.
func TestOwnerRenewals_Failover(t *testing.T) {
	o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.MaxFormat = 4 }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		first := c.AwaitOwner(1)
		lock := harness.LockFor(t, c.Node(first).ShardAt(1), "l", 8*sec)
		time.Sleep(5 * sec)
		c.Isolate(first)
		must(c.Node((first+1)%3).ShardAt(1).Lock(harness.Within(t, time.Minute), "l", nil))(t)
		if lock.Check() == nil {
			t.Error("got the lock while its holder still trusts it")
		}
	})
}

// A lock survives the move of a replica although a commit takes most of its TTL.
func TestVoters_SlowMove(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		lock := harness.LockFor(t, c.Node(3).ShardAt(1), "l", 2*sec)
		defer impose(c, syncs(1500*ms))()
		c.Add(nil)
		if err := c.Node(0).Drain(harness.Within(t, 5*time.Minute)); err != nil {
			t.Fatal(err)
		}
		if err := lock.Check(); err != nil {
			t.Error(err)
		}
	})
}

// A renewal at the owner long ago does not delay the end of a session after a failover.
func TestVoters_AfterOwnerRenewal(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		first := c.AwaitOwner(1)
		c.Track("l", harness.LockFor(t, c.Node(3).ShardAt(1), "l", 10*sec))
		c.Isolate(3)
		time.Sleep(5200 * ms)
		c.Heal()
		time.Sleep(15 * sec)
		if c.Node(first).Stats().RenewalsLogged == 0 {
			t.Fatal("got no renewal at the owner")
		}
		c.Isolate(3)
		time.Sleep(7 * sec)
		c.Isolate(first)
		c.Track("l", must(c.Node((first+1)%3).ShardAt(1).Lock(harness.Within(t, 4*sec), "l", nil))(t))
	})
}
