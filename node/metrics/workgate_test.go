package metrics

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// A set is awaited until its runs have lasted, even if no probe asks again.
func TestCollector_AwaitedWork(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		start := func(i int) {
			p := must(pool.Open(t.Context(), c.Node(i), "mail", 4))
			go p.Own(t.Context(), nil, func(ctx context.Context, _ *pool.Partition) error { // Stops with the test.
				<-ctx.Done()
				return nil
			})
		}
		newcomer := collect(t, c.Node(1))
		start(0)
		time.Sleep(20 * time.Second)
		start(1)
		time.Sleep(5 * time.Second)
		if harness.Probe(c.Node(1), "/readyz").Code == http.StatusOK {
			t.Fatal("the node is ready before a run has lasted")
		}
		newcomer().want(t, series{"work_awaited{pool,mail}": 1, "work_working{pool,mail}": 0})

		time.Sleep(20 * time.Second)
		newcomer().want(t, series{"work_awaited{pool,mail}": 0, "work_working{pool,mail}": 2})
	})
}
