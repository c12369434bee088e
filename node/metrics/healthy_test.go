//go:build integration

package metrics

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// No alert fires or is pending on a healthy cluster that uses every package. The cluster runs for a
// minute, and Prometheus evaluates the rules as if its counters and ages grew like that for 8 hours.
func TestAlerts_HealthyCluster(t *testing.T) {
	var before, after series
	var worker node.Stats
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		harness.AddClient(c)
		registry := prometheus.NewRegistry()
		for i := range 4 {
			collector := New(c.Node(i), nil)
			defer collector.Close()
			prometheus.WrapRegistererWith(prometheus.Labels{"job": "a", "instance": c.Node(i).Name()}, registry).MustRegister(collector)
			useEveryPackage(t, c.Node(i))
		}
		must(c.Node(0).Backup(t.Context(), io.Discard, nil))
		time.Sleep(time.Until(time.Now().Truncate(10 * time.Second).Add(35 * time.Second))) // between two runs
		before = labelled(registry)
		time.Sleep(time.Minute)
		after = labelled(registry)
		worker = c.Node(3).Stats()
	})
	if worker.Holds < 2 || worker.OldestLock != 0 {
		t.Errorf("got %d holds and a lock of age %v, want partitions that do not count as locks", worker.Holds, worker.OldestLock)
	}

	test := fmt.Sprintf("rule_files: [%q]\nevaluation_interval: 10m\ntests:\n- interval: 1m\n  input_series:\n", must(filepath.Abs("alerts.yml")))
	for name, value := range after {
		test += fmt.Sprintf("  - {series: '%s', values: '%f+%fx480'}\n", name, value, max(0, value-before[name]))
	}
	test += "  promql_expr_test:\n  - {expr: 'count_over_time(ALERTS[8h])', eval_time: 8h, exp_samples: []}\n"
	path := filepath.Join(t.TempDir(), "healthy.yml")
	if err := os.WriteFile(path, []byte(test), 0o600); err != nil {
		t.Fatal(err)
	}
	testRules(t, path)
}

// useEveryPackage starts the lasting work of a service. The goroutines stop with the test.
func useEveryPackage(t *testing.T, n *node.Node) {
	ctx := t.Context()
	idle := func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}
	generator := must(ids.New(n, "orders", nil))
	must(node.Typed[int]{Shard: n.Shard("rate")}.Live(ctx, "rate", 50))
	t.Cleanup(must(discovery.Watch(ctx, n, "api", nil)).Close)
	go discovery.Register(ctx, n, discovery.Service{Name: "api", Addr: n.Addr()}, &discovery.RegisterOptions{Linger: 1})
	go n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error { return idle(ctx) })
	go n.Shard("boss").Lead(ctx, "boss", func(ctx context.Context, _ *node.Leadership) error { return idle(ctx) })
	go must(pool.Open(ctx, n, "mail", 8)).Own(ctx, nil, func(ctx context.Context, _ *pool.Partition) error { return idle(ctx) })
	go barrier.Hold(ctx, n, "gate", func(ctx context.Context, _ node.Token) error { return idle(ctx) })
	go barrier.Double(ctx, n, "batch", 4, func(ctx context.Context, _ int) error { return idle(ctx) })
	go must(barrier.NewLatch(n, "ready", 1)).Wait(ctx)
	go cron.Run(ctx, n, "billing", cron.Every(10*time.Second), nil, func(ctx context.Context, _ cron.Job) error {
		_, err := generator.Next(ctx)
		return err
	})
}

// labelled returns the series in Prometheus's notation. Timestamps are relative to now, because
// the clock of promtool starts at zero.
func labelled(registry *prometheus.Registry) series {
	all := series{}
	for _, f := range must(registry.Gather()) {
		for _, m := range f.GetMetric() {
			var pairs []string
			for _, l := range m.GetLabel() {
				pairs = append(pairs, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
			}
			name, labels := f.GetName(), "{"+strings.Join(pairs, ",")+"}"
			switch h := m.GetHistogram(); {
			case h != nil:
				all[name+"_sum"+labels], all[name+"_count"+labels] = h.GetSampleSum(), float64(h.GetSampleCount())
			case strings.HasSuffix(name, "_timestamp_seconds"):
				all[name+labels] = m.GetGauge().GetValue() - float64(time.Now().Unix())
			default:
				all[name+labels] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	return all
}
