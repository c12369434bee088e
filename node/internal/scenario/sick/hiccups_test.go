//go:build integration

package sick_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/limit"
)

// hiccups stalls all disks twice, and returns while the timeouts are still raised.
func (s *service) hiccups() {
	s.t.Helper()
	end := impose(s.Cluster, stalls(4500*ms, 10*sec))
	time.Sleep(25 * sec)
	end()
	time.Sleep(40 * sec)
	if got := s.Node(0).Status().Failover; got.OwnerLease < 10*sec {
		s.t.Fatalf("got %+v, want a lease of at least 10 s", got)
	}
}

// During a failover of over 10 s, locks with TTLs of 2 and 10 s are kept, and a limiter falls back at once.
func TestHiccups_Crash(t *testing.T) {
	run(t, 1, func(t *testing.T, s *service) {
		n, rate := s.Node(3), limit.Rate{Count: 100, Per: sec, Burst: 100}
		shard := n.Shard("k")
		lock, script := harness.LockFor(t, shard, "k", 2*sec), harness.LockFor(t, shard, "script", 10*sec)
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
		if took, err := time.Since(began), errors.Join(lock.Check(), script.Check()); took < 10*sec || err != nil {
			t.Errorf("got %v after a failover of %v, want the locks kept for over 10 s", err, took)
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
			if time.Since(began) > 20*sec {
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
				s.reset()
				s.wantFailover()
				time.Sleep(8 * sec)
				s.wantGaps("", 7*sec)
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
		if got := s.Node(2).Status().Failover; got.ElectionTimeout > 8*sec || got.SessionTTL > 12*sec {
			t.Errorf("got %+v, want at most 8 s for elections and 12 s for sessions", got)
		}
	})
}
