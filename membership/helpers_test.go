package membership

import (
	"context"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport/memnet"
)

// lingering is how long goroutines of memberlist may outlive its Shutdown.
const lingering = 15 * time.Second

func testID(i int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012x", i) }

func record(i int, addr string) Record {
	return Record{ID: testID(i), Name: fmt.Sprintf("n%d", i), Addr: addr, Incarnation: 1, Nonce: uint64(i)*1000 + 1, MaxVersion: 1}
}

// restarted returns the record of the node's next incarnation, at addr.
func (r Record) restarted(addr string) Record {
	r.Incarnation++
	r.Nonce++
	r.Addr = addr
	return r
}

func addrOf(i int) string { return fmt.Sprintf("10.0.0.%d:7400", i) }

// nightly returns many in the nightly run, and n otherwise.
func nightly(n, many int) int {
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		return many
	}
	return n
}

// A testCluster is a set of nodes in a bubble.
type testCluster struct {
	t    *testing.T
	net  *memnet.Network
	log  hclog.Logger
	all  []*testNode
	open func(Config) (*Membership, error)
}

// A testNode is one running node.
type testNode struct {
	*Membership
	end    *memnet.Endpoint
	closed bool
}

// withCluster runs f in a bubble and stops all nodes afterwards.
func withCluster(t *testing.T, f func(t *testing.T, w *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &testCluster{t: t, net: memnet.New(memnet.Options{Delay: time.Millisecond}), log: hclog.NewNullLogger(), open: Open}
		defer time.Sleep(lingering)
		defer w.stop()
		f(t, w)
	})
}

func (w *testCluster) stop() {
	for _, s := range w.all {
		s.kill()
	}
}

// start opens a node whose configuration may be changed by edit.
func (w *testCluster) start(r Record, join []string, edit ...func(*Config)) *testNode {
	w.t.Helper()
	end, err := w.net.Listen(r.Addr)
	if err != nil {
		w.t.Fatal(err)
	}
	c := Config{Self: r, Join: join, Transport: end, Logger: w.log}
	c.Lookup = func(context.Context, string) ([]string, error) { return nil, fmt.Errorf("no names here") }
	for _, e := range edit {
		e(&c)
	}
	m, err := w.open(c)
	if err != nil {
		_ = end.Close()
		w.t.Fatal(err)
	}
	s := &testNode{Membership: m, end: end}
	w.all = append(w.all, s)
	return s
}

// startAll opens n nodes that know the first one and waits until all see each other.
func (w *testCluster) startAll(n int, edit ...func(*Config)) []*testNode {
	w.t.Helper()
	var sites []*testNode
	for i := 1; i <= n; i++ {
		sites = append(sites, w.start(record(i, addrOf(i)), []string{addrOf(1)}, edit...))
	}
	w.until(15*time.Second, "all see each other", func() bool { return converged(sites) })
	return sites
}

// kill stops a node without announcing that it leaves.
func (s *testNode) kill() {
	if !s.closed {
		s.closed = true
		_ = s.Close()
		_ = s.end.Close()
	}
}

// until waits in virtual time for ok, and returns how long that took.
func (w *testCluster) until(limit time.Duration, what string, ok func() bool) time.Duration {
	w.t.Helper()
	start := time.Now()
	for !ok() {
		if time.Since(start) > limit {
			for _, s := range w.all {
				w.t.Logf("%s: %v", s.Self().Name, states(s))
			}
			w.t.Fatalf("not within %v: %s", limit, what)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(start)
}

// states maps names to states as s sees them.
func states(s *testNode) map[string]string {
	m := map[string]string{}
	for _, member := range s.Members() {
		m[member.Name] = fmt.Sprintf("%v %s #%d", member.State, member.Addr, member.Incarnation)
	}
	return m
}

func converged(sites []*testNode) bool {
	for _, s := range sites {
		for _, other := range sites {
			if stateOf(s, other.Self().ID) != Alive || !addrKnown(s, other.Self()) {
				return false
			}
		}
	}
	return true
}

func addrKnown(s *testNode, r Record) bool {
	addr, ok := s.Addr(r.ID)
	return ok && addr == r.Addr
}

func stateOf(s *testNode, id string) State {
	m, _ := s.Member(id)
	return m.State
}
