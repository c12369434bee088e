//go:build integration

package sick_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

const ms, sec = time.Millisecond, time.Second

// From a minute after a lasting fault of one node began, every shard and partition is written in
// every second. The other nodes name the sick node, and no other. No timeout rises.
func TestLastingFault(t *testing.T) {
	pauses, crashes := cycle((*service).Pause, 3*sec, (*service).Resume, 5*sec), cycle((*service).Kill, 10*sec, (*service).restart, 5*sec)
	cases := []struct {
		name   string
		node   int // 3 has no replicas
		fault  fault
		reason node.UnfitReason
	}{
		{"SlowLinks", 0, slowLinks(400 * ms), node.UnfitNetwork},
		{"LossyLinks", 0, lossyLinks(0.4), node.UnfitNetwork},
		{"Pauses", 0, pauses, node.UnfitNetwork}, // A simulated pause stops only the network and the disk.
		{"CrashLoop", 0, crashes, node.UnfitRestarts},
		{"FullDisk", 0, fullDisk, node.UnfitFullDisk},
		{"SlowDisk", 0, slowDisk(400 * ms), node.UnfitSlowDisk},
		// The rest run only at night.
		{"LinksThatKeepTheLease", 0, slowLinks(200 * ms), node.UnfitNetwork},
		{"WorkerWithSlowLinks", 3, slowLinks(600 * ms), node.UnfitNetwork},
		{"Links250ms", 0, slowLinks(250 * ms), node.UnfitNetwork},
		{"Links600ms", 0, slowLinks(600 * ms), node.UnfitNetwork},
		{"Links1s", 0, slowLinks(sec), node.UnfitNetwork},
		{"Loss25", 0, lossyLinks(0.25), node.UnfitNetwork},
		{"Disk2s", 0, slowDisk(2 * sec), node.UnfitSlowDisk},
		{"LongPauses", 0, cycle((*service).Pause, 10*sec, (*service).Resume, 20*sec), node.UnfitNetwork},
		{"Flapping", 0, cycle((*service).Isolate, 4*sec, (*service).rejoin, 6*sec), node.UnfitNetwork},
		{"WorkerPauses", 3, pauses, node.UnfitNetwork},
		{"WorkerCrashLoop", 3, crashes, node.UnfitRestarts},
		{"WorkerWithLossyLinks", 3, lossyLinks(0.4), node.UnfitNetwork},
	}
	for _, c := range cases[:harness.Scale(harness.UnderRace(6, 1), len(cases))] {
		t.Run(c.name, func(t *testing.T) {
			run(t, c.node/3, func(t *testing.T, s *service) {
				s.afflict(c.fault, c.node, time.Minute)
				s.wantGaps("shard", 15*sec)
				s.reset()
				s.afflict(c.fault, c.node, time.Duration(harness.Scale(15, 120))*sec)
				s.wantGaps("", sec)
				s.wantUnfit(c.node, c.reason)
				s.wantCalm(1, 2, c.node)
			})
		})
	}
}

// wantUnfit checks that node i alone is unfit, and that node 1 says so.
func (s *service) wantUnfit(i int, reason node.UnfitReason) {
	s.t.Helper()
	if got := s.Node(i).Unfit(); got != reason {
		s.t.Errorf("node %d: got reason %q, want %q", i, got, reason)
	}
	s.wantNeverUnfit(harness.Others(s.Cluster, i)...)
	s.log.Want(s.t, reason.Describe())
	h, err := s.Node(1).Health(s.t.Context())
	texts := slices.Concat(h.Problems, h.Warnings)
	if err != nil || i < 3 && h.Verdict != node.VerdictDegraded || !slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(text, s.Node(i).Name()) && strings.Contains(text, strings.TrimPrefix(reason.Describe(), "its disk is "))
	}) {
		s.t.Errorf("got health %s, %q, %v, want the node and the reason", h.Verdict, texts, err)
	}
}

func (s *service) wantNeverUnfit(nodes ...int) {
	s.t.Helper()
	for _, n := range s.Nodes() {
		for _, e := range n.Timeline() {
			if e.Kind == node.TimelineUnfit && slices.ContainsFunc(nodes, func(i int) bool { return s.Node(i).ID() == e.Member.ID }) {
				s.t.Errorf("%s saw %s unfit at %v: %s", n.Name(), e.Member.Name, e.Time, e.Member.Unfit)
			}
		}
	}
}

// A node gets its work back a minute after its fault has ended, and not before.
func TestRecovery(t *testing.T) {
	run(t, 0, func(t *testing.T, s *service) {
		s.afflict(fullDisk, 0, 10*sec)
		s.Disk(0).Heal()
		time.Sleep(55 * sec)
		if s.on(0) != 0 {
			t.Errorf("got %d units on the node after 55 s, want none", s.on(0))
		}
		time.Sleep(15 * sec)
		if s.on(0) != 2 {
			t.Errorf("got %d units on the node after 70 s, want 2", s.on(0))
		}
		s.log.Want(t, "member is fit for work again")
	})
}

// Nothing moves if all nodes have the same fault.
func TestSharedFault(t *testing.T) {
	for name, begin := range map[string]fault{
		"SlowLinks": func(s *service, i int) { s.Delay(i, (i+1)%3, 90*ms+time.Duration(i)*30*ms, 0) },
		"SlowDisks": func(s *service, i int) { s.Disk(i).Slow(150*ms + time.Duration(i)*40*ms) },
		"FullDisks": func(s *service, i int) { s.Disk(i).Low(true) },
		// No sync is slow enough to be a symptom, and most expiries hit one node.
		"SlightlySlowDisks": func(s *service, i int) { s.Disk(i).Slow(110*ms + time.Duration(i)*40*ms) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 0, func(t *testing.T, s *service) {
				for i := range 3 {
					begin(s, i)
				}
				time.Sleep(30 * sec)
				s.wantNeverUnfit(0, 1, 2)
				// Disks that are this slow cost leases on any node.
				if starts := s.reset(); starts > 0 && !strings.HasSuffix(name, "SlowDisks") {
					t.Errorf("got %d new callbacks, want none", starts)
				}
			})
		})
	}
}

// One pause, one partition, one crash and a rollout make no node unfit, and raise no timeout.
func TestSingleIncidents(t *testing.T) {
	run(t, 0, func(_ *testing.T, s *service) {
		cycle((*service).Pause, 20*sec, (*service).Resume, 10*sec)(s, 0)
		cycle((*service).Isolate, 20*sec, (*service).rejoin, 10*sec)(s, 1)
		cycle((*service).Kill, 5*sec, (*service).restart, 5*sec)(s, 2)
		for i := range 3 {
			s.wantNeverUnfit(0, 1, 2)
			s.Shutdown(i)
			s.restart(i)
			time.Sleep(5 * sec)
		}
		s.wantNeverUnfit(0, 1, 2)
		s.wantCalm(0, 1, 2)
		if s.log.Count("timeouts are") > 0 {
			s.t.Error("got a change of the timeouts, want none")
		}
	})
}

// A dead worker's partitions get new holders although every shard rejects the application's records.
func TestPlanOnFullDisk(t *testing.T) {
	run(t, 0, func(t *testing.T, s *service) {
		s.Disk(0).Low(true)
		s.Kill(1)
		time.Sleep(12 * sec)
		if _, err := s.Node(2).Shard("p").Put(t.Context(), "k", nil, nil); !errors.Is(err, node.ErrNoSpace) {
			t.Errorf("put: got %v, want ErrNoSpace", err)
		}
		plan, err := pool.Describe(t.Context(), s.Node(2), "p")
		if err != nil || slices.ContainsFunc(plan.Partitions, func(a pool.Assignment) bool { return a.Holder == "" }) {
			t.Errorf("got %+v, %v, want a holder for each partition", plan.Partitions, err)
		}
	})
}

// A cluster of one node grows to three replicas even if one of the two new nodes is unfit.
func TestGrowthWithUnfitNode(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Replicas: 3, Config: harness.ReplaceAfter(time.Minute)}, func(_ *testing.T, c *nodetest.Cluster) {
		near, far := c.Add(nil), c.Add(nil)
		c.Delay(far, 0, 110*ms, 0)
		c.Delay(far, near, 110*ms, 0)
		c.Await("an unfit node", func() bool { return c.Node(far).Unfit() != "" })
		c.Await("three voters", func() bool { return harness.Inspect(c.Node(0)).VoterCount(1) == 3 })
	})
}
