//go:build integration

package membership

import (
	"slices"
	"testing"
	"time"
)

// withSlowCluster runs f with eight nodes that have slack, for round trips that fit into the
// timeout of a ping, into the interval of probes, and into neither.
func withSlowCluster(t *testing.T, f func(t *testing.T, w *testCluster, nodes []*testNode)) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 400 * time.Millisecond, 700 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *testCluster) {
				nodes := w.startAll(8, func(c *Config) {
					c.Slack = func() time.Duration { return 3 * time.Second }
				})
				for i := range nodes {
					for k := range i {
						w.net.Delay(addrOf(i+1), addrOf(k+1), roundTrip/2, 0)
					}
				}
				f(t, w, nodes)
			})
		})
	}
}

// memberlist stops probing a member once it is declared dead, so some nodes never see a probe fail.
func TestSlack_DeadMembersFailEverywhere(t *testing.T) {
	withSlowCluster(t, func(_ *testing.T, w *testCluster, nodes []*testNode) {
		for i, crash := range []func(){nodes[0].kill, func() { w.net.Hold(addrOf(2)) }} {
			crash()
			w.until(time.Minute, "all nodes see the failure", func() bool {
				return !slices.ContainsFunc(nodes[2:], func(n *testNode) bool { return stateOf(n, testID(i+1)) != Failed })
			})
		}
	})
}

func TestSlack_SuspectRecovers(t *testing.T) {
	withSlowCluster(t, func(_ *testing.T, w *testCluster, nodes []*testNode) {
		nodes[0].table.onProbeFailed(testID(2))
		w.until(10*time.Second, "the suspect is alive", func() bool { return converged(nodes) })
	})
}

// A member that was wrongly declared dead does not fail because its answers are late.
func TestSlack_LateAnswerCounts(t *testing.T) {
	withSlowCluster(t, func(t *testing.T, _ *testCluster, nodes []*testNode) {
		nodes[0].table.onDown(testID(2))
		time.Sleep(15 * time.Second)
		if got := stateOf(nodes[0], testID(2)); got != Suspect {
			t.Errorf("got %v, want a suspect until the member refutes the report", got)
		}
	})
}

// A member accepts few streams at a time, so its peers must not all ping it at once.
func TestSlack_RechecksAreSpread(t *testing.T) {
	t.Parallel()
	withCluster(t, func(t *testing.T, w *testCluster) {
		peers := w.startAll(maxStreams+6, func(c *Config) { c.Slack = func() time.Duration { return 3 * time.Second } })[1:]
		for _, n := range peers {
			w.net.Delay(addrOf(1), n.Self().Addr, 200*time.Millisecond, 0)
			n.table.onDown(testID(1))
		}
		time.Sleep(8 * time.Second)
		if slices.ContainsFunc(peers, func(n *testNode) bool { return stateOf(n, testID(1)) == Failed }) {
			t.Error("a member that answers is shown as failed")
		}
	})
}

// Like a member, an observer has one timeout for the dial and another for the exchange.
func TestObserver_SlowLink(t *testing.T) {
	withCluster(t, func(_ *testing.T, w *testCluster) {
		w.startAll(1)
		w.net.Delay(addrOf(1), addrOf(2), streamTimeout*3/10, 0)
		o := w.start(record(2, addrOf(2)), []string{addrOf(1)}, func(c *Config) { c.Observer = true })
		w.until(2*streamTimeout, "the observer knows the member", func() bool { return stateOf(o, testID(1)) == Alive })
	})
}
