//go:build integration

package records_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// In a revision that spans several pages, every event but the last has More, wherever the pages
// end and whichever other keys the revision changes.
func TestShard_Watch_LastEventEndsRevision(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		// Eight deletions of 512 KiB fill a page.
		for _, keys := range []int{8, 9} {
			prefix := fmt.Sprintf("a%d/", keys)
			var txn node.Txn
			for i := range keys {
				harness.MustPut(t, s, fmt.Sprint(prefix, i), string(make([]byte, 512<<10)))
				txn.Then = append(txn.Then, node.DeleteOp(fmt.Sprint(prefix, i)))
			}
			from := harness.MustPut(t, s, "b", "") + 1
			txn.Then = append(txn.Then, node.PutOp("b", nil, nil))
			if _, err := s.Txn(t.Context(), txn); err != nil {
				t.Fatal(err)
			}
			want := append(slices.Repeat([]bool{true}, keys-1), false)
			for i, n := range c.Nodes() {
				var more []bool
				for e, err := range n.ShardAt(1).Watch(harness.Within(t, 3*time.Second), prefix, &node.WatchOptions{From: from}) {
					if err == nil {
						more = append(more, e.More)
					}
				}
				if !slices.Equal(more, want) {
					t.Errorf("%d keys on node %d: got More %v, want %v", keys, i, more, want)
				}
			}
		}
	})
}
