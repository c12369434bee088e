//go:build integration

package placement_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A layout describes the nodes of a cluster.
type layout struct {
	// zones has one letter for each node, which names its zone. A node with a capital letter calls Own.
	zones            string
	later            string // the zones of the nodes that the test adds
	shards, replicas int
	weights          []int // by node; nil for equal weights
}

// A service is a running layout.
type service struct {
	*nodetest.Cluster
	t       *testing.T
	shards  int
	running *harness.OwnCounter
	stops   []func()
}

// runLayout runs a test once the layout has settled.
func runLayout(t *testing.T, l layout, test func(t *testing.T, s *service)) {
	t.Helper()
	zones := strings.ToLower(l.zones) + l.later
	configure := func(i int, c *node.Config) {
		c.Zone = zones[i : i+1]
		if i < len(l.weights) {
			c.Weight = l.weights[i]
		}
		c.StallTimeout = 5 * time.Minute // A stalled disk stands for a long copy.
	}
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, len(l.zones), &nodetest.Options{Shards: l.shards, Replicas: l.replicas, Config: configure})
		s := &service{Cluster: c, t: t, shards: l.shards, running: harness.NewOwnCounter()}
		defer s.stopWork()
		for i := range l.zones {
			if l.zones[i] != zones[i] {
				s.own(i)
			}
		}
		c.AwaitSettled()
		s.wantAllRunWithin(time.Second)
		test(t, s)
	})
}

func (s *service) own(i int) { s.stops = append(s.stops, s.running.Own(s.t, s.Cluster, i, 0)) }

// stopWork ends all calls of Own.
func (s *service) stopWork() {
	for _, stop := range s.stops {
		stop()
	}
}

// restart restarts a worker.
func (s *service) restart(i int) {
	s.Restart(i)
	s.own(i)
}

// setOrder stores a layout with the given nodes.
func (s *service) setOrder(shard int, nodes ...int) {
	var ids []string
	for _, i := range nodes {
		ids = append(ids, s.Node(i).ID())
	}
	harness.WantErr(s.t, "set the order", harness.Inspect(s.Node(0)).SetReplicas(s.t.Context(), shard, ids...), nil)
}

// split returns the number of callbacks on each running node.
func (s *service) split() (counts []int) {
	for i, count := range s.running.Counts(s.Len()) {
		if s.Node(i) != nil {
			counts = append(counts, count)
		}
	}
	return counts
}

func (s *service) allRun() bool {
	sum := 0
	for _, count := range s.split() {
		sum += count
	}
	return sum == s.shards
}

func (s *service) wantAllRunWithin(limit time.Duration) {
	s.t.Helper()
	began := time.Now()
	for !s.allRun() {
		if time.Since(began) > limit {
			s.t.Fatalf("got the split %v after %v, want all %d shards to run", s.split(), limit, s.shards)
		}
		time.Sleep(10 * time.Millisecond)
	}
	s.t.Logf("all shards ran after %v: %v", time.Since(began), s.split())
}

// wantNoPause checks for a while that no shard pauses for longer than a handover.
func (s *service) wantNoPause(d time.Duration) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(100 * time.Millisecond) {
		if !s.allRun() {
			s.wantAllRunWithin(time.Second)
		}
	}
}

// departures are the ways in which a node goes.
func departures() map[string]func(s *service, i int) {
	return map[string]func(*service, int){
		"Stop":  func(s *service, i int) { s.Shutdown(i) },
		"Crash": func(s *service, i int) { s.Kill(i) },
	}
}

// Whichever of three nodes goes, each survivor runs half of the shards.
func TestLayout_SurvivorsShareEvenly(t *testing.T) {
	for name, depart := range departures() {
		t.Run(name, func(t *testing.T) {
			runLayout(t, layout{zones: "ABC", shards: 16}, func(t *testing.T, s *service) {
				for i := range 3 {
					time.Sleep(4 * time.Second) // Connections that have just been made are redialled more slowly.
					depart(s, i)
					s.wantAllRunWithin(1500 * time.Millisecond)
					time.Sleep(3 * time.Second)
					if got, want := s.split(), []int{8, 8}; !slices.Equal(got, want) {
						t.Errorf("without node %d: got the split %v, want %v", i, got, want)
					}
					s.restart(i)
					s.AwaitSettled()
				}
			})
		})
	}
}

// A cluster with the order of release 0.8.0 gets new successors, and no shard moves for that.
func TestLayout_ExistingClusterSharesEvenly(t *testing.T) {
	runLayout(t, layout{zones: "ABC", shards: 8}, func(t *testing.T, s *service) {
		var tokens []node.Token
		for shard := 1; shard <= s.shards; shard++ {
			owner := s.AwaitOwner(shard)
			tokens = append(tokens, s.Node(owner).Status().Shards[shard].Token)
			s.setOrder(shard, owner, (owner+1)%3, (owner+2)%3)
		}
		s.AwaitSettled()
		for i, want := range tokens {
			if got := s.Node(0).Status().Shards[i+1].Token; got != want {
				t.Errorf("shard %d: got the token %d, want %d as before", i+1, got, want)
			}
		}
		s.Kill(0)
		time.Sleep(3 * time.Second)
		if got, want := s.split(), []int{4, 4}; !slices.Equal(got, want) {
			t.Errorf("got the split %v, want %v", got, want)
		}
	})
}

// A worker gets all shards, however many web nodes there are.
func TestLayout_OneWorkerAmongWebNodes(t *testing.T) {
	runLayout(t, layout{zones: "A" + strings.Repeat("a", 15), shards: 16}, func(*testing.T, *service) {})
}

// Web nodes and workers run in three zones. The work fails over after the loss of a worker or of a zone,
// and the other workers share it.
func TestLayout_WebAndWorkers(t *testing.T) {
	for name, lost := range map[string][]int{"Worker": {0}, "Zone": {0, 3}} {
		t.Run(name, func(t *testing.T) {
			runLayout(t, layout{zones: "ABCabc", shards: 6}, func(_ *testing.T, s *service) {
				time.Sleep(4 * time.Second)
				for _, i := range lost {
					s.Kill(i)
				}
				s.wantAllRunWithin(1500 * time.Millisecond)
				time.Sleep(3 * time.Second)
				if got, want := s.split()[:2], []int{3, 3}; !slices.Equal(got, want) {
					t.Errorf("got the split %v, want %v", got, want)
				}
			})
		})
	}
}

// A web node shares the zone of one of three workers, and keeps that worker from the shards of another. The
// worker gets half of those shards.
func TestLayout_ThreeWorkersAndWebNode(t *testing.T) {
	const neighbour, owner, other, web = 0, 1, 2, 3
	runLayout(t, layout{zones: "ABCa", shards: 6}, func(t *testing.T, s *service) {
		time.Sleep(10 * time.Second)
		var owned []int
		for shard := 1; shard <= s.shards; shard++ {
			if s.AwaitOwner(shard) == owner {
				owned = append(owned, shard)
				s.setOrder(shard, owner, other, web)
			}
		}
		time.Sleep(10 * time.Second)
		s.AwaitSettled()
		inherited := 0
		for _, shard := range owned {
			if s.Node(owner).Status().Shards[shard].Replicas[1] == s.Node(neighbour).ID() {
				inherited++
			}
		}
		if inherited != 1 {
			t.Errorf("node %d is the successor in %d of the shards %v, want 1", neighbour, inherited, owned)
		}
	})
}

// A small or distant tie-breaker has a replica of every shard, so the other site continues without a node or a site.
func TestLayout_TwoSites(t *testing.T) {
	for name, tt := range map[string]struct {
		weights             []int
		roundTrip, wantMost time.Duration
	}{
		"LowWeight": {weights: []int{20, 20, 20, 20, 1}, wantMost: 1500 * time.Millisecond},
		"Distant":   {roundTrip: 220 * time.Millisecond, wantMost: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runLayout(t, layout{zones: "AABB", later: "c", shards: 6, weights: tt.weights}, func(t *testing.T, s *service) {
				tieBreaker := s.Add(nil)
				for i := range tieBreaker {
					s.Delay(i, tieBreaker, cmp.Or(tt.roundTrip/2, time.Millisecond), 0)
				}
				time.Sleep(time.Minute)
				s.AwaitSettled()
				for shard := range s.shards + 1 {
					if got := s.Replicas(shard); !slices.Contains(got, tieBreaker) {
						t.Errorf("shard %d: got replicas on %v, want one on node %d", shard, got, tieBreaker)
					}
				}
				s.Kill(0)
				s.wantAllRunWithin(tt.wantMost)
				s.restart(0)
				s.AwaitSettled()
				s.Kill(0)
				s.Kill(1)
				s.wantAllRunWithin(tt.wantMost)
			})
		})
	}
}

// With five replicas, both workers of one region have every shard. Without that region, the records stay available.
func TestLayout_WorkInOneRegion(t *testing.T) {
	const zones = "AAbbc"
	runLayout(t, layout{zones: zones, shards: 4, replicas: 5}, func(t *testing.T, s *service) {
		for i := range zones {
			for k := range i {
				if zones[i] != zones[k] {
					s.Delay(i, k, 15*time.Millisecond, 0)
				}
			}
		}
		time.Sleep(10 * time.Second)
		s.Kill(0)
		s.wantAllRunWithin(1500 * time.Millisecond)
		s.restart(0)
		s.AwaitSettled()
		s.Kill(0)
		s.Kill(1)
		for shard := range s.Node(2).Shards() {
			harness.MustPut(t, shard, "k", "v")
		}
	})
}

// With three replicas, each shard has only one of the two workers that share a zone. The other worker gets the
// shards of an absent worker, also if the planner was on that worker.
func TestLayout_OnlyWorkerIsAway(t *testing.T) {
	for name, depart := range departures() {
		for _, plans := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,planner=%v", name, plans), func(t *testing.T) {
				runLayout(t, layout{zones: "AAbc", shards: harness.Scale(4, 16)}, func(_ *testing.T, s *service) {
					order := s.Replicas(0)
					worker := order[0]
					if !plans {
						slices.Reverse(order)
					}
					s.setOrder(0, order...)
					s.Await("the planner", func() bool {
						leads, _ := harness.Inspect(s.Node(order[0])).Leads(0)
						return leads
					})
					depart(s, worker)
					s.wantAllRunWithin(45 * time.Second)
				})
			})
		}
	}
}

// A restart of less than 30 s copies nothing.
func TestLayout_OnlyWorkerRestarts(t *testing.T) {
	runLayout(t, layout{zones: "AAbc", shards: 2}, func(t *testing.T, s *service) {
		time.Sleep(30 * time.Second)
		before := harness.ReplicaSets(s.Node(2))
		for worker := range 2 {
			s.Shutdown(worker)
			time.Sleep(27 * time.Second)
			s.restart(worker)
			s.wantAllRunWithin(15 * time.Second)
			time.Sleep(10 * time.Second)
			if after := harness.ReplicaSets(s.Node(2)); after != before {
				t.Errorf("the restart moved replicas from\n%vto\n%v", before, after)
			}
		}
	})
}

// addSlowWorker adds a worker whose replicas do not catch up until its disk resumes.
func (s *service) addSlowWorker() int {
	i := s.Add(nil)
	s.own(i)
	s.AwaitReady()
	s.Disk(i).Stall()
	s.MayFail(i)
	return i
}

func (s *service) awaitAssigned(i int) {
	s.Await("a replica for the new worker", harness.Throttle(func() bool { return harness.HasReplicas(s.Cluster, 1, s.Node(i).ID()) }))
}

// A worker that returns while its replica is being replaced gets its shard back without waiting for the copy.
func TestLayout_OnlyWorkerReturns(t *testing.T) {
	runLayout(t, layout{zones: "Abc", later: "a", shards: 1}, func(t *testing.T, s *service) {
		s.Shutdown(0)
		slow := s.addSlowWorker()
		defer s.Kill(slow)
		s.awaitAssigned(slow)
		time.Sleep(10 * time.Second)
		s.restart(0)
		s.wantAllRunWithin(30 * time.Second) // The copy never ends.
		s.wantNoPause(40 * time.Second)
	})
}

// If the stand-in for an absent worker crashes during its copy, the shard goes to the next worker.
func TestLayout_StandInCrashes(t *testing.T) {
	runLayout(t, layout{zones: "Abc", later: "aa", shards: 1}, func(t *testing.T, s *service) {
		s.Shutdown(0)
		slow := s.addSlowWorker()
		s.awaitAssigned(slow)
		s.own(s.Add(nil))
		time.Sleep(10 * time.Second)
		s.Kill(slow)
		s.wantAllRunWithin(45 * time.Second)
	})
}

// A second worker joins the only working zone, and its copies take long. The first worker works on meanwhile,
// even if the second crashes.
func TestLayout_SecondWorkerJoins(t *testing.T) {
	for name, tt := range map[string]struct {
		end  func(s *service, slow int)
		want []int
	}{
		"CatchesUp": {func(s *service, slow int) { s.Disk(slow).Resume() }, []int{2, 0, 0, 2}},
		"Crashes":   {func(s *service, slow int) { s.Kill(slow) }, []int{4, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			runLayout(t, layout{zones: "Abc", later: "a", shards: 4}, func(t *testing.T, s *service) {
				slow := s.addSlowWorker()
				s.awaitAssigned(slow)
				s.wantNoPause(90 * time.Second)
				tt.end(s, slow)
				s.wantNoPause(time.Minute)
				if got := s.split(); !slices.Equal(got, tt.want) {
					t.Errorf("got the split %v, want %v", got, tt.want)
				}
			})
		})
	}
}
