package node_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The error for a counter that was written with echo names the invisible cause.
func TestShard_AddToPaddedNumber(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		harness.MustPut(t, s, "k", "100\n")
		_, add := s.Add(t.Context(), "k", 1)
		_, txn := s.Txn(t.Context(), node.Txn{Then: []node.Op{node.AddOp("k", 1)}})
		for _, err := range []error{add, txn} {
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "final newline") {
				t.Errorf("got %v, want ErrInvalid with the cause", err)
			}
		}
	})
}
