//go:build integration

package records_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A record reports the TTL that it was written with on every node, and in listings, watches and the
// history. Exporting and reloading records depends on it.
func TestRecord_TTL(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		const ttl = time.Hour
		want := func(what string, r node.Record, err error) {
			t.Helper()
			if err != nil || r.Key != "k" || r.TTL != ttl {
				t.Errorf("%s: got %+v, %v, want a TTL of %v", what, r, err, ttl)
			}
		}
		owner := c.AwaitOwner(1)
		rev, err := c.Node(owner).ShardAt(1).Put(t.Context(), "k", []byte("v"), &node.PutOptions{TTL: ttl})
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range []int{owner, harness.Others(c, owner)[0]} {
			s := c.Node(i).ShardAt(1)
			r, err := s.Get(t.Context(), "k")
			want("get", r, err)
			l, err := s.List(t.Context(), "k", nil)
			if err != nil {
				t.Fatal(err)
			}
			for r, err := range l.All() {
				want("list", r, err)
			}
			for e, err := range s.History(t.Context(), "k") {
				want("history", e.Record, err)
			}
			told := 0
			for e, err := range s.Watch(harness.Within(t, time.Second), "k", &node.WatchOptions{From: rev}) {
				told++
				if told > 1 { // the end of ctx
					break
				}
				want("watch", e.Record, err)
			}
		}
		harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "stays")
		if r, err := c.Node(owner).ShardAt(1).Get(t.Context(), "k"); err != nil || r.TTL != 0 {
			t.Errorf("written anew without a TTL: got %+v, %v", r, err)
		}
	})
}
