package node_test

import (
	"context"
	"errors"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Get checks its context even on the owner, where it sends no request. Otherwise a polling loop
// there would never end.
func TestShard_Get_EndedCtx(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if r, err := s.Get(ctx, "k"); !errors.Is(err, context.Canceled) || !errors.Is(err, node.ErrNoQuorum) {
			t.Errorf("got %q, %v, want that ctx has ended", r.Value, err)
		}
	})
}
