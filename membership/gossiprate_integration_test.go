//go:build integration

package membership

import (
	"sync/atomic"
	"testing"
	"time"
)

// A large cluster that starts at once converges, probes less often, tolerates a
// short stall, and still spreads a change and notices a crash.
func TestSlowdown_LargeCluster(t *testing.T) {
	t.Parallel()
	withCluster(t, func(t *testing.T, w *testCluster) {
		const n = membersPerSlowdown + 10
		var sent atomic.Int64
		var nodes []*testNode
		for i := 1; i <= n; i++ {
			r := record(i, addrOf(i))
			r.NoReplicas = i > 1
			nodes = append(nodes, w.start(r, []string{addrOf(1)}, func(c *Config) { c.Transport = countedPackets{c.Transport, &sent} }))
		}
		after := func(d time.Duration, what string, want int, match func(Member) bool) {
			t.Helper()
			time.Sleep(d)
			for _, node := range nodes[:n-1] {
				if got := len(node.Select(match)); got != want {
					t.Fatalf("%s: %s sees %d members, want %d", what, node.Self().Name, got, want)
				}
			}
		}
		alive := func(m Member) bool { return m.State == Alive }
		after(25*time.Second, "start", n, alive)
		if nodes[0].gossip.backlog.queue == nil {
			t.Error("memberlist's queue was not found")
		}

		sent.Store(0)
		time.Sleep(5 * time.Second)
		if got := float64(sent.Load()) / n / 5; got > 2.5 {
			t.Errorf("an idle member sends %.1f packets a second, want a probe and an answer", got)
		}

		for i := n - 9; i <= n; i++ {
			w.net.Hold(addrOf(i))
		}
		after(1400*time.Millisecond, "stall", n, alive)
		for i := n - 9; i <= n; i++ {
			w.net.Resume(addrOf(i))
		}

		if err := nodes[1].Update(func(r *Record) { r.Drains = true }); err != nil {
			t.Fatal(err)
		}
		after(2*time.Second, "update", 1, func(m Member) bool { return m.Drains })
		nodes[n-1].kill()
		after(40*time.Second, "crash", 1, func(m Member) bool { return m.State == Failed })
	})
}
