package metrics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// Work that keeps failing shows in its node's metrics and in every node's health, until it recovers.
func TestCollector_FailingWork(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		var fixed atomic.Bool
		work := func(ctx context.Context) error {
			if fixed.Load() {
				<-ctx.Done()
			}
			return errors.New("no database")
		}
		wantWarnings := func(want ...string) {
			t.Helper()
			for i, n := range c.Nodes() {
				h := must(n.Health(t.Context()))
				got := slices.DeleteFunc(h.Warnings, func(w string) bool { return !strings.Contains(w, "failing") })
				if !slices.Equal(got, want) || h.Verdict != node.VerdictHealthy {
					t.Errorf("node %d: got %s with %q, want healthy with %q", i, h.Verdict, got, want)
				}
			}
		}
		owner, worker := collect(t, c.Node(0)), collect(t, c.Node(1))
		p := must(pool.Open(t.Context(), c.Node(1), "mail", 3))
		// Both goroutines stop with the test.
		go c.Node(0).Own(t.Context(), nil, func(ctx context.Context, _ node.Ownership) error { return work(ctx) })
		go p.Own(t.Context(), nil, func(ctx context.Context, _ *pool.Partition) error { return work(ctx) })
		time.Sleep(20 * time.Second)
		wantWarnings()

		time.Sleep(30 * time.Second)
		wantWarnings("node node-0: the callback of Own keeps failing for shard 1",
			`node node-1: the callback of pool "mail" keeps failing for partition 0 and 2 more`)
		owner().want(t, series{"work_failing{own,}": 1})
		worker().want(t, series{"work_failing{pool,mail}": 3})

		fixed.Store(true)
		time.Sleep(30 * time.Second)
		wantWarnings()
		got := owner()
		got.want(t, series{"work_failing{own,}": 0})
		if total := got["oarlock_work_failures_total{own,}"]; total < 10 {
			t.Errorf("got %v failures in all, want at least 10", total)
		}
	})
}

// Many task sets have a bounded number of series, and all of them are counted.
func TestByWork_Bounded(t *testing.T) {
	var v local
	for i := range 1000 {
		v.failures = append(v.failures, failedWork{kind: "task", name: fmt.Sprint(i), failing: 1})
	}
	count, sum := 0, 0.0
	byWork(family{}, func(w failedWork) int { return w.failing }).values(v, func(value float64, _ ...string) {
		count++
		sum += value
	})
	if count != base.MaxWorkNames+2 || sum != 1000 {
		t.Errorf("got %d series with the sum %v, want %d and 1000", count, sum, base.MaxWorkNames+2)
	}
}

// Every node counts the shards that have no callback, and a failing call of Own has series with its name.
func TestCollector_UnattendedShards(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 3, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		owner, client := collect(t, c.Node(0)), collect(t, c.Node(1))
		fail := func(context.Context, node.Ownership) error { return errors.New("no database") }
		go c.Node(0).Own(t.Context(), &node.OwnOptions{Name: "billing", Max: 1}, fail) // Stops with the test.
		time.Sleep(50 * time.Second)
		client().want(t, series{"shards_unattended{}": 0})
		time.Sleep(15 * time.Second)
		client().want(t, series{"shards_unattended{}": 2})
		owner().want(t, series{"shards_unattended{}": 2, "work_failing{own,billing}": 1})
	})
}
