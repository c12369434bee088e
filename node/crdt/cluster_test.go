package crdt_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/crdt"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A fleet is a cluster whose nodes may have a counter and a set of the same name.
type fleet struct {
	*nodetest.Cluster
	t        *testing.T
	counters map[int]*crdt.Counter
	sets     map[int]*crdt.Set
}

// withFleet runs fn in virtual time. Only node 0 has replicas, so the others have no quorum without it.
func withFleet(t *testing.T, nodes int, fn func(*testing.T, *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodes, &nodetest.Options{NoReplicas: nodes - 1})
		c.AwaitReady()
		time.Sleep(2 * time.Second) // Gossip introduces all members.
		fn(t, &fleet{c, t, map[int]*crdt.Counter{}, map[int]*crdt.Set{}})
	})
}

func (f *fleet) open(lifetime time.Duration, nodes ...int) {
	f.t.Helper()
	for _, i := range nodes {
		var err error
		f.counters[i], err = crdt.NewCounter(f.Node(i), "v", lifetime, nil)
		must(f.t, err)
		f.sets[i], err = crdt.NewSet(f.Node(i), "v", lifetime, nil)
		must(f.t, err)
	}
}

// add adds 1 to the counter and an element to the set.
func (f *fleet) add(i int, element string) {
	f.t.Helper()
	must(f.t, f.counters[i].Add("k", 1))
	must(f.t, f.sets[i].Add(element))
}

// expect waits, and then checks the sum and the elements on the nodes.
func (f *fleet) expect(after time.Duration, want string, nodes ...int) {
	f.t.Helper()
	time.Sleep(after)
	for _, i := range nodes {
		if got := fmt.Sprint(f.counters[i].Value("k"), slices.Collect(f.sets[i].All())); got != want {
			f.t.Fatalf("node %d after %v: got %s, want %s", i, after, got, want)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Both sides of a partition accept writes, and converge before gossip has healed. A concurrent add
// wins, and a removed element stays removed.
func TestPartition(t *testing.T) {
	withFleet(t, 5, func(t *testing.T, f *fleet) {
		f.open(time.Hour, 0, 1, 2, 3)
		f.add(2, "removed")
		f.add(0, "renewed")
		f.expect(200*time.Millisecond, "2 [removed renewed]", 0, 1, 2, 3)
		f.Partition([]int{0, 1})
		time.Sleep(80 * time.Second)
		f.open(time.Hour, 4)
		f.add(3, "renewed")
		must(t, f.sets[1].Remove("removed"))
		must(t, f.sets[1].Remove("renewed"))
		f.add(0, "new")
		f.expect(10*time.Second, "3 [new]", 0, 1)
		f.expect(0, "3 [removed renewed]", 2, 3, 4)
		f.Heal()
		f.expect(4*time.Second, "4 [new renewed]", 0, 1, 2, 3, 4)
	})
}

// Restarts lose nothing that a peer has seen and count nothing twice. Shutdown loses nothing at all.
func TestRestart(t *testing.T) {
	withFleet(t, 3, func(t *testing.T, f *fleet) {
		f.open(time.Hour, 0, 1, 2)
		f.add(1, "a")
		time.Sleep(time.Second)
		f.Kill(1)
		f.Restart(1)
		f.open(time.Hour, 1)
		f.add(1, "a")
		f.expect(2*time.Second, "2 [a]", 0, 1, 2)
		for i := range 3 {
			f.add(i, fmt.Sprint(i))
			f.Shutdown(i)
			f.Restart(i)
			f.open(time.Hour, i)
			f.AwaitReady()
		}
		f.expect(2*time.Second, "5 [0 1 2 a]", 0, 1, 2)
	})
}

// A value passes from node to node even if each closes it as soon as the next has opened it.
func TestClose_HandsOver(t *testing.T) {
	withFleet(t, 3, func(_ *testing.T, f *fleet) {
		f.open(time.Hour, 0)
		for i := range 3 {
			f.open(time.Hour, (i+1)%3)
			f.add(i, fmt.Sprint(i))
			f.counters[i].Close()
			f.sets[i].Close()
		}
		f.expect(0, "3 [0 1 2]", 0)
	})
}

// Repair delivers the writes of a node that reached only one peer before it crashed.
func TestRepair(t *testing.T) {
	withFleet(t, 3, func(_ *testing.T, f *fleet) {
		f.open(time.Hour, 0, 1, 2)
		time.Sleep(10 * time.Second)
		f.Drop(1, 2)
		f.add(1, "a")
		f.expect(200*time.Millisecond, "1 [a]", 0)
		f.Kill(1)
		f.expect(9*time.Second, "1 [a]", 2)
	})
}

// A write keeps its writer's lifetime, even on a node that opens the value later.
func TestLifetimes(t *testing.T) {
	withFleet(t, 3, func(t *testing.T, f *fleet) {
		f.open(10*time.Second, 0)
		f.add(0, "long")
		time.Sleep(5 * time.Second)
		f.open(2*time.Second, 1)
		f.add(1, "short")
		must(t, f.sets[1].Sync(t.Context()))
		must(t, f.counters[1].Sync(t.Context()))
		f.expect(0, "2 [long short]", 0, 1)
		f.expect(2100*time.Millisecond, "1 [long]", 0, 1)
		f.expect(2700*time.Millisecond, "1 [long]", 0, 1)
		f.expect(400*time.Millisecond, "0 []", 0, 1)
	})
}

// A value that exceeds one message arrives whole. Afterwards it costs one request in four seconds,
// and a node that has not opened it gets none.
func TestTraffic(t *testing.T) {
	withFleet(t, 4, func(t *testing.T, f *fleet) {
		served := func(i int, writing bool) int {
			before := f.Node(i).Stats().RequestsServed
			for range 40 {
				time.Sleep(time.Second / 2)
				if writing {
					f.add(1, "x")
				}
			}
			return int(f.Node(i).Stats().RequestsServed - before)
		}
		baseline := served(3, false) + 3 // The number of fitness probes varies.
		f.open(time.Hour, 1)
		for i := range 5000 {
			f.add(1, fmt.Sprint(strings.Repeat("\xff", 1000), i))
		}
		f.open(time.Hour, 2)
		time.Sleep(time.Second)
		if got := f.sets[2].Len(); got != 5000 {
			t.Errorf("got %d elements, want 5000", got)
		}
		if got := served(3, true); got > baseline {
			t.Errorf("a node without the values served %d requests, want at most %d", got, baseline)
		}
		time.Sleep(5 * time.Second)
		if got := served(2, false); got > baseline+10 {
			t.Errorf("a node with two idle values served %d requests, want at most %d", got, baseline+10)
		}
	})
}

// Sync on a restarted node does not succeed before the node has found its peers.
func TestSync_AfterRestart(t *testing.T) {
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.open(time.Hour, 0)
		f.add(0, "a")
		f.Kill(1)
		f.Reject(0, 1)
		f.Restart(1)
		f.open(time.Hour, 1)
		if err := f.sets[1].Sync(t.Context()); err == nil || !strings.Contains(err.Error(), "no other node") {
			t.Errorf("got %v, want an error for the isolated node", err)
		}
		f.Heal()
		must(t, f.sets[1].Sync(t.Context()))
		must(t, f.counters[1].Sync(t.Context()))
		f.expect(0, "1 [a]", 1)
	})
}

// fill adds or renews elements that are so long that 250 of them fill a page.
func (f *fleet) fill(i, elements int) {
	for k := range elements {
		must(f.t, f.sets[i].Add(fmt.Sprint(strings.Repeat("x", 1000), k)))
	}
}

// Transfers end although the writer changes several pages in each round trip.
func TestSync_FastWriter(t *testing.T) {
	withFleet(t, 2, func(t *testing.T, f *fleet) {
		f.Delay(0, 1, 20*time.Millisecond, 0)
		f.open(time.Hour, 0, 1)
		f.fill(0, 600)
		results := make(chan error, 2)
		for i := range 2 {
			go func() { results <- f.sets[i].Sync(t.Context()) }()
		}
		for began := time.Now(); len(results) < 2; time.Sleep(30 * time.Millisecond) {
			f.fill(0, 600)
			if time.Since(began) > 3*time.Second {
				t.Fatal("Sync does not return")
			}
		}
		must(t, errors.Join(<-results, <-results))
		if got := f.sets[1].Len(); got != 600 {
			t.Errorf("got %d elements, want 600", got)
		}
	})
}

// Close finishes its transfer to a slow peer, although another peer already has everything.
func TestClose_WaitsForSlowPeer(t *testing.T) {
	withFleet(t, 3, func(t *testing.T, f *fleet) {
		f.open(time.Hour, 0, 1, 2)
		time.Sleep(time.Second)
		f.Delay(0, 2, 40*time.Millisecond, 0)
		f.Drop(1, 2)
		f.fill(0, 1500)
		f.sets[0].Close()
		if got := f.sets[2].Len(); got != 1500 {
			t.Errorf("got %d elements, want 1500", got)
		}
	})
}

// A node that restarts without its identity, as a diskless node does, is a new member. Gossip still
// lists the former member at that address, which must not fail anybody's Sync.
func TestSync_FormerSelf(t *testing.T) {
	withFleet(t, 3, func(t *testing.T, f *fleet) {
		f.open(time.Hour, 0, 1, 2)
		f.add(0, "a")
		f.Kill(2)
		f.Wipe(2)
		f.Restart(2)
		f.open(time.Hour, 2)
		for _, i := range []int{2, 0} {
			must(t, f.counters[i].Sync(t.Context()))
			must(t, f.sets[i].Sync(t.Context()))
		}
		f.expect(0, "1 [a]", 2)
	})
}
