//go:build integration

package compat_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/metrics"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// Metrics keep their names, types, labels, fixed label values and buckets, and alerts their names.
func TestGolden_Metrics(t *testing.T) {
	rules, err := os.ReadFile("../../metrics/alerts.yml")
	must(t, err)
	facts := regexp.MustCompile(`alert: \w+`).FindAllString(string(rules), -1)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitSettled()
		server, caller := register(t, c.Node(0)), register(t, c.Node(1))
		startService(t, c.Node(0))
		visits, err := crdt.NewCounter(c.Node(0), "visits", time.Hour, nil)
		must(t, err)
		defer visits.Close()
		startBank(t, c.Node(0))
		makeCalls(t, c.Node(1).Shard("key"))
		forwardRequest(c)
		identities := []string{"node", "node_id", "cluster_id", "peer"}
		facts = append(facts, metricFacts(t, caller, identities)...)
		// The calls that pools and schedules make are no part of the promise.
		facts = append(facts, metricFacts(t, server, append(identities, "op", "outcome"))...)
	})
	wantFacts(t, "metrics.txt", facts)
}

func register(t *testing.T, n *node.Node) prometheus.Gatherer {
	collector, registry := metrics.New(n, nil), prometheus.NewPedanticRegistry()
	t.Cleanup(collector.Close)
	must(t, registry.Register(collector))
	return registry
}

// metricFacts describes a scrape, without the values of the varying labels.
func metricFacts(t *testing.T, g prometheus.Gatherer, varying []string) (facts []string) {
	families, err := g.Gather()
	must(t, err)
	for _, f := range families {
		facts = append(facts, fmt.Sprint(f.GetName(), " is a ", f.GetType()))
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				facts = append(facts, fmt.Sprintf("%s{%s}", f.GetName(), l.GetName()))
				if !slices.Contains(varying, l.GetName()) {
					facts = append(facts, fmt.Sprintf("%s{%s=%q}", f.GetName(), l.GetName(), l.GetValue()))
				}
			}
			for _, b := range m.GetHistogram().GetBucket() {
				facts = append(facts, fmt.Sprintf(`%s{le="%v"}`, f.GetName(), b.GetUpperBound()))
			}
		}
	}
	return facts
}

// makeCalls makes the common kinds of call. Their outcomes appear in the metrics.
func makeCalls(t *testing.T, s *node.Shard) {
	ctx := t.Context()
	s.Get(ctx, "key")
	s.Put(ctx, "key", []byte("1"), nil)
	s.Add(ctx, "key", 1)
	s.CompareAndSwap(ctx, "key", 0, nil, nil)
	s.List(ctx, "key", nil)
	s.Delete(ctx, "key")
	s.RunOnce(ctx, "job", nil, succeed)
	s.Campaign(ctx, "election", nil)
	l, err := s.Lock(ctx, "lock", nil)
	must(t, err)
	s.TryLock(ctx, "lock", nil)
	l.Unlock(ctx)
}

// forwardRequest has node 0 or node 1 relay a request, which fails because no node listens.
func forwardRequest(c *nodetest.Cluster) {
	relay := c.Node(0)
	if c.AwaitOwner(relay.Shard("key").ID()) == 0 {
		relay = c.Node(1)
	}
	serve(relay.Forward(func(*http.Request) string { return "key" }, nil, http.NotFoundHandler()), http.MethodGet, "/")
}

func succeed(context.Context, *node.Run) ([]byte, error) { return nil, nil }

// startService gives commands and metrics something to report: a leader, a pool, a schedule, an
// instance, tasks, and a contended lock, which it returns. Its goroutines stop with the test.
func startService(t *testing.T, n *node.Node) *node.Lock {
	ctx := t.Context()
	_, err := n.Shard("scheduler").Campaign(ctx, "scheduler", nil)
	must(t, err)
	l, err := n.Shard("report").Lock(ctx, "report", nil)
	must(t, err)
	go n.Shard("report").Lock(ctx, "report", nil)
	p, err := pool.Open(ctx, n, poolName, 4)
	must(t, err)
	t.Cleanup(p.Close)
	go p.Own(ctx, &pool.OwnOptions{Load: &pool.LoadOptions{}}, func(_ context.Context, part *pool.Partition) error {
		part.AddLoad(50)
		return nil
	})
	go cron.Run(ctx, n, scheduleName, cron.Daily(2, 30, time.UTC), nil, func(context.Context, cron.Job) error { return nil })
	go discovery.Register(ctx, n, discovery.Service{Name: serviceName, Addr: "orders:80", Tags: map[string]string{"version": "2"}}, nil)
	startTasks(ctx, t, n)
	time.Sleep(12 * time.Second) // for the load reports
	// A sole caller that owns every shard waits a minute for a second clock.
	for began := time.Now(); ; time.Sleep(time.Second) {
		if _, err := cron.Get(ctx, n, scheduleName); err == nil || time.Since(began) > 2*time.Minute {
			must(t, err)
			break
		}
	}
	return l
}
