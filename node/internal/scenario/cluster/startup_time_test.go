//go:build integration

package cluster_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Neither a new cluster nor a restarted node waits for an election timeout, a heartbeat or the
// backoff of a connection. The times are virtual.
func TestNode_ReadyWithoutTimers(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		began := time.Now()
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 2})
		for _, n := range c.Nodes() {
			if err := n.Ready(harness.Within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			if got := len(harness.Alive(n)); got != 3 {
				t.Errorf("a ready node sees %d members, want 3", got)
			}
		}
		if took, limit := time.Since(began), 800*time.Millisecond; took > limit {
			t.Errorf("the bootstrap took %v, want at most %v", took, limit)
		}
		for i := range 3 {
			c.Kill(i)
			time.Sleep(4*time.Second + time.Duration(i)*170*time.Millisecond)
			began = time.Now()
			c.Restart(i)
			if err := c.Node(i).Ready(harness.Within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			if took, limit := time.Since(began), 80*time.Millisecond; took > limit {
				t.Errorf("node %d was ready %v after its restart, want at most %v", i, took, limit)
			}
		}
	})
}
