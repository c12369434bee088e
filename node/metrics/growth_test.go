//go:build integration

package metrics

import (
	"fmt"
	"testing"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// Reading the metrics of ten times as many pools waits for no more round trips.
func TestPoolSource_RoundTrips(t *testing.T) {
	t.Parallel()
	harness.WantGrowth(t, "round trips", 2, 20, 1.5, func(t *testing.T, pools int) float64 {
		c := nodetest.New(t, 1, nil)
		client := harness.AddClient(c)
		for i := range pools {
			p, err := pool.Open(t.Context(), c.Node(0), fmt.Sprint("pool-", i), 4)
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
		}
		return harness.RoundTrips(c, client, func() {
			if samples, err := poolSource().read(t.Context(), c.Node(client)); err != nil || len(samples) < pools {
				t.Errorf("got %d samples and %v, want those of %d pools", len(samples), err, pools)
			}
		})
	})
}
