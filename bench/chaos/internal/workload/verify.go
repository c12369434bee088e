package workload

import (
	"context"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// verifications scrubs and compares the replicas again and again. No fault of the lab is damage.
func verifications(c *Client) {
	c.Go(func(ctx context.Context) {
		for c.Pause(ctx, 3*time.Second) {
			c.Verify(ctx)
		}
	})
}

// Verify records one verification of the cluster, and returns how many shards were compared.
func (c *Client) Verify(ctx context.Context) (shards int) {
	r, _ := c.N.Verify(ctx, nil) // It fails only when the node or the run ends.
	if r.ShardsCompared > 0 || len(r.Problems) > 0 {
		c.Record(history.Event{Kind: history.Verified, Note: strings.Join(r.Problems, "; ")})
	}
	return r.ShardsCompared
}
