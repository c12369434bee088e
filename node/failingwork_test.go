package node_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Beside peers that report no successes, nothing moves or waits.
func TestFailingWork_BesideSilentPeers(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		broken := c.AwaitOwner(1)
		for i, n := range c.Nodes() {
			if i != broken {
				node.StopReportingWork(n)
			}
			go n.Own(t.Context(), nil, func(ctx context.Context, _ node.Ownership) error { // Stops with the test.
				if i != broken {
					<-ctx.Done()
				}
				return errors.New("no database")
			})
		}
		time.Sleep(45 * time.Second)
		if w := harness.Probe(c.Node(broken), "/readyz"); w.Code != http.StatusOK || c.Owner(1) != broken {
			t.Errorf("got %q and the owner %d, want node %d ready and with its shard", w.Body, c.Owner(1), broken)
		}
	})
}
