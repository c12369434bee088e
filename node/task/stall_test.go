package task

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A stall that follows from another fault names the alert of that fault, and so raises no second alert.
func TestStall_Alert(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		s := newStalls(&localSet{n: n, rt: bridge.Of(n).Runtime, log: n.Logger(), name: "tenants"})
		for stall, want := range map[*stall]string{
			&s.place:     "OarlockWorkNotRunning",
			&s.claim:     "OarlockShardsUnavailable",
			&s.formerRun: "OarlockWorkFailing",
		} {
			end := stall.begin(t.Context())
			time.Sleep(stallTime + time.Second)
			h, err := n.Health(t.Context())
			if err != nil || len(h.Findings) != 1 || h.Findings[0].Alert != want {
				t.Errorf("%s: got %#v and %v, want one finding with %s", stall.cause, h.Findings, err, want)
			}
			end()
		}
	})
}
