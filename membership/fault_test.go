package membership

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/transport/memnet"
)

func TestMembership_Failure(t *testing.T) {
	// All other nodes notice a dead node within 5 seconds, and it is suspect before it is failed.
	// Probe targets are random, so the limit applies to the median.
	t.Run("NoticedWithinSeconds", func(t *testing.T) {
		for _, n := range []int{2, 3, 5, 9} {
			var took []time.Duration
			for range 7 {
				withCluster(t, func(t *testing.T, w *testCluster) { took = append(took, w.loseOne(n)) })
			}
			slices.Sort(took)
			t.Logf("%d nodes: given up by all after %v", n, took)
			if median := took[len(took)/2]; median > 5*time.Second {
				t.Errorf("%d nodes: the median is %v, want at most 5 s", n, median)
			}
		}
	})
	// A briefly paused node is suspected, refutes the suspicion, and is alive again without ever
	// being marked failed.
	t.Run("SuspicionIsRefuted", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(3)
			w.net.Hold(addrOf(3))
			w.until(5*time.Second, "it is suspected", func() bool { return stateOf(sites[0], testID(3)) == Suspect })
			w.net.Resume(addrOf(3))
			w.until(5*time.Second, "it is alive again", func() bool { return converged(sites) })
		})
	})
	// A node that receives nothing does not make other nodes look failed. See
	// https://github.com/hashicorp/consul/issues/5928.
	t.Run("SickNodeSpreadsNoDoubt", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(7)
			for i := 1; i <= 6; i++ {
				w.net.Cut(addrOf(i), addrOf(7)) // it sends, but receives nothing
			}
			end := time.Now().Add(time.Minute)
			for time.Now().Before(end) {
				for _, s := range sites[:6] {
					for _, m := range s.Members() {
						if m.State == Failed && m.ID != testID(7) {
							t.Fatalf("%s thinks that %s failed", s.Self().Name, m.Name)
						}
					}
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	})
}

// loseOne kills one of n nodes, and returns how long it takes until all others have marked it
// failed.
func (w *testCluster) loseOne(n int) time.Duration {
	sites := w.startAll(n)
	time.Sleep(time.Duration(n) * 130 * time.Millisecond) // vary the phase of the probes
	victim := sites[n-1].Self().ID
	sites[n-1].kill()
	rest := sites[:n-1]
	start := time.Now()
	probed := time.Duration(2*n) * defaultProbeInterval // every other node has probed it by then
	w.until(probed+time.Second, "one suspects it", func() bool {
		return slices.ContainsFunc(rest, func(s *testNode) bool { return stateOf(s, victim) == Suspect })
	})
	w.until(probed+7*time.Second, "all gave it up", func() bool {
		return !slices.ContainsFunc(rest, func(s *testNode) bool { return stateOf(s, victim) != Failed })
	})
	took := time.Since(start)
	if !addrKnown(rest[0], sites[n-1].Self()) {
		w.t.Error("the last address of the failed member is forgotten")
	}
	return took
}

func TestMembership_Restart(t *testing.T) {
	// A killed node that restarts immediately at another address is accepted by all without delay.
	// See https://github.com/hashicorp/memberlist/issues/157.
	t.Run("NewAddressAtOnce", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(5)
			sites[4].kill()
			back := w.start(sites[4].Self().restarted("10.0.1.5:7400"), []string{addrOf(1)})
			sites[4] = back
			took := w.until(2*time.Second, "all know the new address", func() bool { return converged(sites) })
			t.Log("all know the new address after", took)
			time.Sleep(time.Minute)
			if !converged(sites) {
				t.Errorf("it did not stay: 1 sees %v", states(sites[0]))
			}
		})
	})
	// The same holds after the node was marked failed, and after a clean leave. See
	// https://github.com/hashicorp/memberlist/issues/157.
	t.Run("NewAddressAfterFailureOrLeave", func(t *testing.T) {
		for _, leave := range []bool{false, true} {
			withCluster(t, func(t *testing.T, w *testCluster) {
				sites := w.startAll(4)
				want := Failed
				if leave {
					want = Left
					_ = sites[3].Leave(t.Context())
				}
				sites[3].kill()
				w.until(6*time.Second, "it is gone", func() bool { return stateOf(sites[1], testID(4)) == want })
				sites[3] = w.start(sites[3].Self().restarted("10.0.1.4:7400"), []string{addrOf(2)})
				w.until(2*time.Second, "all know the new address", func() bool { return converged(sites) })
			})
		}
	})
	// All nodes restart in turn, each at another node's former address. No node is mistaken for
	// another.
	t.Run("AddressesSwapped", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(4)
			var records []Record
			for _, s := range sites {
				records = append(records, s.Self())
			}
			for _, s := range sites {
				s.kill()
			}
			seeds := []string{addrOf(1), addrOf(2), addrOf(3), addrOf(4)}
			for i := range sites {
				sites[i] = w.start(records[i].restarted(addrOf((i+1)%4+1)), seeds)
				time.Sleep(300 * time.Millisecond)
			}
			w.until(15*time.Second, "all see each other", func() bool { return converged(sites) })
		})
	})
	// Three nodes stay together through a rolling restart to new addresses, although each knows
	// only the old addresses.
	t.Run("RollingToNewAddresses", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(3)
			for i := range sites {
				sites[i].kill()
				sites[i] = w.start(sites[i].Self().restarted("10.0.2."+addrOf(i + 1)[7:]), []string{sites[(i+1)%3].Self().Addr})
				w.until(15*time.Second, "all see each other", func() bool { return converged(sites) })
			}
		})
	})
	// An old record that still circulates never replaces a newer one, even after the newer process
	// has failed.
	t.Run("OldRecordStaysOld", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(3) // the third keeps running while its successor starts elsewhere
			next := w.start(sites[2].Self().restarted("10.0.1.3:7400"), []string{addrOf(1)})
			w.until(2*time.Second, "the successor is known", func() bool {
				return addrKnown(sites[0], next.Self()) && addrKnown(sites[1], next.Self())
			})
			next.kill()
			time.Sleep(2 * time.Minute) // the old process keeps gossiping
			for _, s := range sites[:2] {
				if m, _ := s.Member(testID(3)); m.Incarnation != 2 {
					t.Errorf("%s went back to incarnation %d", s.Self().Name, m.Incarnation)
				}
			}
		})
	})
}

func TestMembership_Conflict(t *testing.T) {
	// A copied directory gives two processes the same ID and incarnation. Other nodes keep the
	// process they already knew and do not gossip about the copy. The copy is notified repeatedly.
	// The original is notified only when it meets the copy itself.
	t.Run("CopyIsTold", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			var mu sync.Mutex
			told := map[uint64][]Record{}
			tell := func(c *Config) {
				nonce := c.Self.Nonce
				c.OnConflict = func(r Record) {
					mu.Lock()
					defer mu.Unlock()
					told[nonce] = append(told[nonce], r)
				}
			}
			sites := w.startAll(3, tell)
			first := sites[2].Self()
			twin := first
			twin.Nonce, twin.Addr = 77, "10.0.1.3:7400"
			w.start(twin, []string{addrOf(1)}, tell)
			count := func(nonce uint64) int {
				mu.Lock()
				defer mu.Unlock()
				return len(told[nonce])
			}
			w.until(5*time.Second, "the copy is told", func() bool { return count(77) > 0 })
			time.Sleep(time.Minute)
			if a, b := count(77), count(first.Nonce); a < 2 || a > 8 || b != 0 {
				t.Errorf("in a minute the copy was told %d times and the first %d times, want 2 to 8 and none", a, b)
			}
			if got := told[77][0]; got.Nonce != first.Nonce || got.Addr != addrOf(3) {
				t.Errorf("the copy was told of %+v", got)
			}
			for _, s := range sites[:2] {
				if !addrKnown(s, first) || stateOf(s, first.ID) != Alive {
					t.Errorf("%s took the copy for the original", s.Self().Name)
				}
			}
			other := twin
			other.Nonce, other.Addr = 78, "10.0.1.4:7400"
			w.start(other, []string{addrOf(3)}, tell)
			w.until(5*time.Second, "both are told", func() bool { return count(78) > 0 && count(first.Nonce) > 0 })
		})
	})
	// A running node is notified when a later incarnation of its ID appears. The later incarnation
	// is not notified.
	t.Run("PredecessorIsTold", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			old, young := make(chan Record, 10), make(chan Record, 10)
			a := w.start(record(1, addrOf(1)), nil, func(c *Config) { c.OnConflict = func(r Record) { old <- r } })
			w.start(a.Self().restarted(addrOf(2)), []string{addrOf(1)}, func(c *Config) { c.OnConflict = func(r Record) { young <- r } })
			if r := <-old; r.Incarnation != 2 || r.Addr != addrOf(2) {
				t.Errorf("told of %+v", r)
			}
			time.Sleep(time.Minute)
			if len(young) != 0 {
				t.Errorf("the later start was told of %+v", <-young)
			}
		})
	})
}

func TestMembership_Split(t *testing.T) {
	// A partition heals by itself even if it lasts longer than memberlist remembers dead nodes. See
	// https://github.com/uber/ringpop-go/pull/135.
	t.Run("HealsByItself", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(6)
			each := func(f func(a, b string)) {
				for i := 1; i <= 3; i++ {
					for j := 4; j <= 6; j++ {
						f(addrOf(i), addrOf(j))
					}
				}
			}
			each(w.net.Drop)
			w.until(20*time.Second, "both sides gave up the other", func() bool {
				return stateOf(sites[0], testID(6)) == Failed && stateOf(sites[5], testID(1)) == Failed
			})
			time.Sleep(10 * time.Minute)
			each(w.net.Heal)
			took := w.until(30*time.Second, "all see each other", func() bool { return converged(sites) })
			t.Log("healed after", took)
		})
	})
	// A node that is partitioned from all others looks for them every second, so it rejoins
	// promptly.
	t.Run("LoneNodeIsBackAtOnce", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			sites := w.startAll(3)
			for i := 1; i <= 2; i++ {
				w.net.Partition(addrOf(i), addrOf(3))
			}
			w.until(20*time.Second, "it is alone", func() bool { return sites[2].alone() })
			time.Sleep(5 * time.Minute)
			w.net.HealAll()
			took := w.until(3*time.Second, "all see each other", func() bool { return converged(sites) })
			t.Log("back after", took)
		})
	})
	// Nodes that know no seed find each other through the addresses that Peers returns.
	t.Run("PeersAreTried", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			a := w.start(record(1, addrOf(1)), nil)
			b := w.start(record(2, addrOf(2)), nil, func(c *Config) {
				c.Peers = func() []string { return []string{"garbage", addrOf(1), addrOf(2)} }
			})
			w.until(5*time.Second, "they see each other", func() bool { return converged([]*testNode{a, b}) })
		})
	})
	// Heavy loss delays gossip but does not stop it.
	t.Run("LossyNetwork", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			w.net = memnet.New(memnet.Options{Delay: 5 * time.Millisecond, Jitter: 20 * time.Millisecond})
			sites := w.startAll(4)
			for i := 1; i <= 4; i++ {
				for j := i + 1; j <= 4; j++ {
					w.net.Loss(addrOf(i), addrOf(j), 0.3)
				}
			}
			if err := sites[0].Update(func(r *Record) { r.Zone = "z" }); err != nil {
				t.Fatal(err)
			}
			w.until(30*time.Second, "the change is everywhere", func() bool {
				return !slices.ContainsFunc(sites, func(s *testNode) bool { m, _ := s.Member(testID(1)); return m.Zone != "z" })
			})
		})
	})
}
