package discovery_test

import (
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
)

func pick(t *testing.T, l *discovery.List) (string, func(bool)) {
	t.Helper()
	instance, done, err := l.Pick()
	if err != nil {
		t.Fatal(err)
	}
	return instance.Addr, done
}

// spread makes calls one after the other and counts them by address.
func spread(t *testing.T, l *discovery.List, calls int) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for range calls {
		addr, done := pick(t, l)
		done(true)
		counts[addr]++
	}
	return counts
}

// Idle and busy instances both get calls in proportion to their weights.
func TestList_Pick_Weights(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		l := watch(t, c.Node(0), nil)
		if _, _, err := l.Pick(); !errors.Is(err, discovery.ErrNoInstances) {
			t.Errorf("got %v, want ErrNoInstances", err)
		}
		weights := map[string]int{"a:80": 1, "b:80": 6, "c:80": 3}
		for addr, weight := range weights {
			register(t, c.Node(0), discovery.Service{Name: "orders", Addr: addr, Weight: weight}, nil)
		}
		await(t, l, "a:80", "b:80", "c:80")

		idle, busy := spread(t, l, 10_000), map[string]int{}
		for range 10_000 {
			addr, _ := pick(t, l)
			busy[addr]++
		}
		for addr, weight := range weights {
			for _, got := range []int{idle[addr], busy[addr]} {
				if want := 1000 * weight; got < want-400 || got > want+400 { // 8 standard deviations
					t.Errorf("%s: got %d calls, want about %d", addr, got, want)
				}
			}
		}
	})
}

// An instance with a call in flight loses against idle ones, until that call is done.
func TestList_Pick_LessBusy(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		l := listOf(t, c.Node(0), "a:80", "b:80", "c:80")
		busy, done := pick(t, l)
		if got := spread(t, l, 200); got[busy] != 0 || len(got) != 2 {
			t.Errorf("got %v while %s is busy", got, busy)
		}
		done(true)
		done(false) // A second call has no effect.
		if got := spread(t, l, 3000)[busy]; got < 750 || got > 1250 {
			t.Errorf("got %d of 3000 calls for %s, want a third", got, busy)
		}
	})
}

// Calls stay in the own zone while it has a reachable instance.
func TestList_Pick_ZonesAndUnreachable(t *testing.T) {
	zones := &nodetest.Options{Config: func(i int, c *node.Config) { c.Zone = []string{"east", "west"}[i] }}
	withCluster(t, 2, zones, func(t *testing.T, c *nodetest.Cluster) {
		east := register(t, c.Node(0), orders("east:80"), nil)
		register(t, c.Node(1), orders("west:80"), nil)
		l := watch(t, c.Node(0), nil)
		await(t, l, "east:80", "west:80")
		wantOnly := func(when, addr string) {
			t.Helper()
			if got := spread(t, l, 100); got[addr] != 100 {
				t.Errorf("%s: got %v, want only %s", when, got, addr)
			}
		}
		fail := func() {
			_, done := pick(t, l)
			done(false)
		}

		wantOnly("at first", "east:80")
		fail()
		wantOnly("own zone unreachable", "west:80")
		fail()
		if got := spread(t, l, 100); len(got) != 2 {
			t.Errorf("all unreachable: got %v, want both instances", got)
		}
		time.Sleep(5 * time.Second)
		wantOnly("after 5 s", "east:80")
		east.stop()
		wantOnly("own zone empty", "west:80")
	})
}
