//go:build integration

package metrics

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// A read on the owner is the cheapest call, so it shows the cost of counting best.
func BenchmarkGetAtOwner(b *testing.B) {
	n, ctx := harness.OpenCluster(b, 1)[0], b.Context()
	s := n.ShardAt(1)
	if _, err := s.Put(ctx, "k", make([]byte, 64), nil); err != nil {
		b.Fatal(err)
	}
	get := func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := s.Get(ctx, "k"); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.Run("Unobserved", get)
	c := New(n, nil)
	defer c.Close()
	b.Run("Collector", get)
}
