package membership

import (
	"slices"
	"testing"
	"time"
)

// withSlowCluster runs f with eight encrypted nodes that have slack, for round trips that fit into the
// timeout of a ping, into the interval of probes, and into neither.
func withSlowCluster(t *testing.T, f func(t *testing.T, w *testCluster, nodes []*testNode)) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 400 * time.Millisecond, 700 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *testCluster) {
				nodes := w.startAll(8, func(c *Config) {
					c.Secret, c.Slack = []byte("0123456789abcdef0123456789abcdef"), func() time.Duration { return 3 * time.Second }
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
