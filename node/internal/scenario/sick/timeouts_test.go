//go:build integration

package sick_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// A condition afflicts the first three nodes alike. It returns when ctx ends, or at once if it needs
// no further steps.
type condition func(ctx context.Context, c *nodetest.Cluster)

func roundTrips(d ...time.Duration) condition {
	return func(_ context.Context, c *nodetest.Cluster) {
		for i := range 3 {
			c.Delay(i, (i+1)%3, d[i%len(d)]/2, 0)
		}
	}
}

func loss(p float64) condition {
	return func(_ context.Context, c *nodetest.Cluster) {
		for i := range 3 {
			c.Loss(i, (i+1)%3, p)
		}
	}
}

func syncs(d time.Duration) condition {
	return func(_ context.Context, c *nodetest.Cluster) {
		for i := range 3 {
			c.Disk(i).Slow(d)
		}
	}
}

// every calls f in each period until ctx ends, beginning after one period.
func every(ctx context.Context, period time.Duration, f func(round int)) {
	for round, tick := 0, time.Tick(period); ; round++ {
		select {
		case <-tick:
			f(round)
		case <-ctx.Done():
			return
		}
	}
}

func stalls(d, period time.Duration) condition {
	return func(ctx context.Context, c *nodetest.Cluster) {
		every(ctx, period, func(int) {
			for i := range 3 {
				c.Disk(i).Stall()
				defer c.Disk(i).Resume()
			}
			time.Sleep(d)
		})
	}
}

func pausesInTurn(d, period time.Duration) condition {
	return func(ctx context.Context, c *nodetest.Cluster) {
		every(ctx, period, func(round int) {
			c.Pause(round % 3)
			time.Sleep(d)
			c.Resume(round % 3)
		})
	}
}

// impose begins the conditions, and returns the function that ends them.
func impose(c *nodetest.Cluster, conditions ...condition) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, f := range conditions {
		running.Go(func() { f(ctx, c) })
	}
	return func() {
		cancel()
		running.Wait()
		c.Heal()
		for i := range 3 {
			c.Disk(i).Heal()
		}
	}
}

// wantSteady checks that every unit keeps its callback, and writes in every 10 s, for d.
func (s *service) wantSteady(d time.Duration) {
	s.t.Helper()
	s.reset()
	time.Sleep(d)
	s.wantGaps("", 10*sec)
	if starts := s.reset(); starts > 0 {
		s.t.Errorf("got %d new callbacks, want none; timeouts %+v", starts, s.Node(1).Status().Failover)
	}
}

// wantFailover kills the owner of a shard, and checks the time that the status has shown.
func (s *service) wantFailover() {
	s.t.Helper()
	victim := s.AwaitOwner(1)
	shown := s.Node((victim + 1) % 3).Status().Failover
	killed := time.Now()
	for _, k := range harness.Others(s.Cluster, victim) {
		s.Reject(victim, k) // as the machine of a crashed process does
	}
	var killing sync.WaitGroup
	defer killing.Wait()
	killing.Go(func() { s.Kill(victim) })
	s.Await("a successor", func() bool { return s.Owner(1) >= 0 && s.Owner(1) != victim })
	took := time.Since(killed)
	s.t.Logf("failover took %v with %+v", took, shown)
	if took > shown.Time {
		s.t.Errorf("got a failover of %v, want at most %v", took, shown.Time)
	}
}

func (s *service) wantCalm(nodes ...int) {
	s.t.Helper()
	want := node.Failover{Time: 900 * ms, ElectionTimeout: sec, OwnerLease: 800 * ms, SessionTTL: 5 * sec}
	for _, i := range nodes {
		if got := s.Node(i).Status().Failover; got != want {
			s.t.Errorf("node %d: got %+v, want %+v", i, got, want)
		}
	}
}

// From a minute after all nodes became slow, no callback is cancelled and every feature works.
func TestSharedCondition(t *testing.T) {
	cases := []struct {
		name       string
		conditions []condition
		causes     string
	}{
		{"RoundTrips700ms", []condition{roundTrips(700 * ms)}, "network"},
		{"Syncs400ms", []condition{syncs(400 * ms)}, "slow_disk"},
		// A simulated pause stops only the network and the disk.
		{"PausesInTurn", []condition{pausesInTurn(sec, 10*sec)}, "network slow_disk"},
		// The rest run only at night.
		{"Loss10", []condition{loss(0.1)}, "network"},
		{"Stalls", []condition{stalls(1500*ms, 20*sec)}, "slow_disk"},
		{"Syncs150ms", []condition{syncs(150 * ms)}, "slow_disk"},
		{"Syncs1s", []condition{syncs(sec)}, "slow_disk"},
		{"ThreeRegions", []condition{roundTrips(80*ms, 150*ms, 250*ms)}, "network"},
		{"RoundTrips280ms", []condition{roundTrips(280 * ms)}, "network"},
		{"RoundTrips1500ms", []condition{roundTrips(1500 * ms)}, "network"},
		{"LongPausesInTurn", []condition{pausesInTurn(4*sec, 10*sec)}, "network slow_disk"},
		{"Mixture", []condition{roundTrips(280 * ms), syncs(280 * ms)}, "network slow_disk"},
		{"LossyMixture", []condition{roundTrips(400 * ms), loss(0.05), stalls(sec, 15*sec)}, "network slow_disk"},
	}
	for _, c := range cases[:harness.Scale(harness.UnderRace(3, 1), len(cases))] {
		t.Run(c.name, func(t *testing.T) {
			run(t, 0, func(t *testing.T, s *service) {
				defer impose(s.Cluster, c.conditions...)()
				time.Sleep(time.Minute)
				s.wantSteady(time.Duration(harness.Scale(30, 180)) * sec)
				if got := s.Node(1).Status().Failover.Cause; got == "" || !strings.Contains(c.causes, got) {
					t.Errorf("got cause %q, want one of %q", got, c.causes)
				}
				s.useFeatures()
				s.wantFailover()
			})
		})
	}
}

// The timeouts return to their defaults within ten calm minutes, in one step that cancels nothing.
// The partitions of a crashed worker are then free after the default TTL.
func TestTimeoutsReturn(t *testing.T) {
	run(t, 0, func(t *testing.T, s *service) {
		end := impose(s.Cluster, roundTrips(700*ms))
		time.Sleep(time.Minute)
		end()
		s.log.Want(t, "timeouts are raised")
		s.wantSteady(7 * time.Minute)
		s.wantCalm(0, 1, 2)
		if s.log.Count("timeouts are lowered") != 1 {
			t.Errorf("got %d steps down, want 1", s.log.Count("timeouts are lowered"))
		}
		s.wantFailover()
		time.Sleep(10 * sec)
		s.wantGaps("", 8*sec)
	})
}

// Encrypted nodes adapt without any owner: at bootstrap, and after all have restarted.
func TestSlowFromTheStart(t *testing.T) {
	o := &nodetest.Options{Delay: 350 * ms, Secret: []byte(secret)}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 3 {
			c.Kill(i)
		}
		for i := range 3 {
			c.Restart(i)
		}
		if _, err := c.Node(0).Shard("k").Put(harness.Within(t, time.Minute), "k", nil, nil); err != nil {
			t.Error(err)
		}
	})
}

// A value that the user has set stays fixed. MaxOwnerLease limits the others.
func TestTimeoutBounds(t *testing.T) {
	for name, x := range map[string]struct {
		set                  func(*node.Config)
		election, lease, ttl time.Duration
	}{
		"Election": {func(c *node.Config) { c.ElectionTimeout = 2 * sec }, 2 * sec, 1600 * ms, 10 * sec},
		"TTL":      {func(c *node.Config) { c.SessionTTL = 6 * sec }, 3 * sec, 2400 * ms, 6 * sec},
		"Ceiling":  {func(c *node.Config) { c.MaxOwnerLease = 2 * sec }, 2500 * ms, 2 * sec, 5 * sec},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: func(_ int, c *node.Config) { x.set(c) }}, func(t *testing.T, c *nodetest.Cluster) {
				defer impose(c, roundTrips(620*ms))()
				time.Sleep(20 * sec)
				n := c.Node(0)
				if _, err := n.Shard("k").Lock(t.Context(), "k", nil); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * sec)
				if got := n.Status().Failover; got.ElectionTimeout != x.election || got.OwnerLease != x.lease || got.SessionTTL != x.ttl {
					t.Errorf("got %+v, want %+v", got, x)
				}
				if got := harness.Inspect(n).Sessions(); len(got) == 0 || got[len(got)-1].TTL != x.ttl {
					t.Errorf("got sessions %+v, want a TTL of %v", got, x.ttl)
				}
			})
		})
	}
}

// The slow workers of a pool get longer sessions although most clients and all replicas are fast. A
// successor waits for the longer session, also after a failover.
func TestSlowWorkers(t *testing.T) {
	const delay, wantTTL = 750 * ms, 9 * sec
	o := &nodetest.Options{NoReplicas: 5}
	harness.Run(t, 8, o, func(t *testing.T, c *nodetest.Cluster) {
		s := &service{Cluster: c, t: t, units: map[string]*unit{}}
		t.Cleanup(s.running.Wait)
		for _, i := range []int{3, 4} {
			p := must(pool.Open(t.Context(), c.Node(i), "p", 2))(t)
			s.running.Go(func() {
				_ = p.Own(t.Context(), nil, func(ctx context.Context, _ *pool.Partition) error { <-ctx.Done(); return nil })
			})
		}
		lock := must(c.Node(3).Shard("k").Lock(t.Context(), "k", nil))(t)
		slowLinks(delay)(s, 3)
		slowLinks(delay)(s, 4)
		time.Sleep(30 * sec)
		s.wantCalm(0, 1, 2, 5)
		c.Isolate(3)
		c.Kill(c.Owner(1))
		began := time.Now()
		must(c.Node(5).Shard("k").Lock(t.Context(), "k", nil))(t)
		if took := time.Since(began); lock.Check() == nil || took < wantTTL*2/3 {
			t.Errorf("got the lock after %v, and the first holder's check gives %v; want it lost after a TTL of %v", took, lock.Check(), wantTTL)
		}
	})
}

// A holder that has lost a long session frees its locks, even if the owner was still renewing it.
func TestLostSessionEnds(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		defer impose(c, roundTrips(1500*ms))()
		time.Sleep(45 * sec)
		shard := c.Node(3).Shard("k")
		must(shard.Lock(t.Context(), "k", nil))(t)
		c.StepClock(3, time.Minute)
		if _, err := shard.Lock(harness.Within(t, 15*sec), "k", nil); err != nil {
			t.Errorf("got %v, want the lock before its TTL of %v", err, c.Node(3).Status().Failover.SessionTTL)
		}
	})
}

// A lease grows under the same token, and a successor that is elected at once waits for all of it.
func TestLongerLeaseIsAwaited(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		first := c.AwaitOwner(1)
		o, _ := c.Node(first).ShardAt(1).Owned()
		end := impose(c, roundTrips(340*ms))
		time.Sleep(15 * sec)
		end()
		if o.Check() != nil || c.Node(first).Status().Failover.OwnerLease != 1600*ms {
			t.Fatalf("got %v and %+v, want the same ownership with a lease of 1.6 s", o.Check(), c.Node(first).Status().Failover)
		}
		time.Sleep(sec)
		others := harness.Others(c, first)
		for _, k := range others {
			c.Reject(first, k)
		}
		must(c.Node(others[0]).ShardAt(1).Put(t.Context(), "k", nil, nil))(t)
		if o.Check() == nil {
			t.Error("got a successor while the first owner still trusts its lease")
		}
	})
}
