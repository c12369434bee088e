//go:build integration

package metrics

import (
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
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

// Each node reads the records of all loops in a scrape, even if another node runs them.
func BenchmarkScrape_Loops(b *testing.B) {
	nodes := harness.OpenCluster(b, 3)
	c := New(nodes[1], nil)
	defer c.Close()
	registry := prometheus.NewRegistry()
	registry.MustRegister(c)
	scrape := func(b *testing.B) {
		for b.Loop() {
			if _, err := registry.Gather(); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.Run("0", scrape)
	for i := range 200 {
		l := idleLoop(strconv.Itoa(i))
		l.Schedule = cron.Every(365 * 24 * time.Hour)
		go l.Run(b.Context(), nodes[0]) // Stops with the benchmark.
	}
	for count := 0; count < 200; time.Sleep(time.Second) {
		all, _ := loops.Describe(b.Context(), nodes[1])
		count = len(all)
	}
	b.Run("200", scrape)
}
