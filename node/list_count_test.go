package node_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// On every node, the count follows the range and the revision, and ignores the limit.
func TestShard_List_Count(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 2, &nodetest.Options{NoReplicas: 1})
		s := c.Node(0).ShardAt(1)
		var revisions []node.Revision
		for i := range 12 {
			revision, err := s.Put(t.Context(), fmt.Sprint(i%2, "/", i), nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			revisions = append(revisions, revision)
		}
		for _, n := range c.Nodes() {
			now, errNow := n.ShardAt(1).List(t.Context(), "0/", &node.ListOptions{Limit: 2, Count: true})
			before, errBefore := n.ShardAt(1).List(t.Context(), "0/", &node.ListOptions{Limit: 2, Count: true, At: revisions[4]})
			if err := errors.Join(errNow, errBefore); err != nil {
				t.Fatal(err)
			}
			if now.Count != 6 || before.Count != 3 {
				t.Errorf("%s: got %d now and %d after five writes, want 6 and 3", n.Name(), now.Count, before.Count)
			}
		}
	})
}
