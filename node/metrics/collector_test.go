package metrics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// series maps `name{value,value}` to a sample. A histogram has its count, and its sum under name_sum.
type series map[string]float64

// scraper registers c and returns a function that scrapes it. Each scrape must be consistent, pass
// Prometheus's linter and have only printable labels.
func scraper(t *testing.T, c prometheus.Collector) func() series {
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(c)
	return func() series {
		t.Helper()
		families, err := reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		if problems, err := promlint.NewWithMetricFamilies(families).Lint(); err != nil || len(problems) > 0 {
			t.Errorf("lint: %v %v", problems, err)
		}
		all := series{}
		for _, f := range families {
			for _, m := range f.GetMetric() {
				var values []string
				for _, l := range m.GetLabel() {
					values = append(values, l.GetValue())
					if !printable.Is(l.GetValue()) {
						t.Errorf("%s has the label %q", f.GetName(), l.GetValue())
					}
				}
				labels := "{" + strings.Join(values, ",") + "}"
				all[f.GetName()+labels] = m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
				if h := m.GetHistogram(); h != nil {
					all[f.GetName()+"_sum"+labels] = h.GetSampleSum()
				}
			}
		}
		return all
	}
}

func collect(t *testing.T, n *node.Node) func() series {
	c := New(n, nil)
	t.Cleanup(c.Close)
	return scraper(t, c)
}

func (s series) want(t *testing.T, want series) {
	t.Helper()
	for name, value := range want {
		s.between(t, name, value, value)
	}
}

func (s series) between(t *testing.T, name string, low, high float64) {
	t.Helper()
	if got, ok := s["oarlock_"+name]; !ok || got < low || got > high {
		t.Errorf("oarlock_%s: got %v (present: %v), want %v to %v", name, got, ok, low, high)
	}
}

// Calls are counted by outcome, contention is no failure, and names add no series.
func TestCollector_Calls(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		c.AwaitSettled()
		scrape, s := collect(t, n), n.ShardAt(1)
		use := func(name string) {
			harness.MustPut(t, s, name, name)
			s.CompareAndSwap(ctx, name, 0, nil, nil)
			harness.MustLock(t, s, name)
			s.TryLock(ctx, name, nil)
			s.Lock(ctx, name, &node.LockOptions{Wait: 3 * time.Second})
		}
		use("plain")
		before := len(scrape())
		use("\x1b[2J\xff\"}\n<b>")
		got := scrape()
		got.want(t, series{
			"calls_total{put,ok}": 2, "calls_total{compare_and_swap,conflict}": 2,
			"calls_total{lock,ok}": 2, "calls_total{lock,held}": 4,
			"call_failures_total{lock}": 0, "call_failures_total{compare_and_swap}": 0,
			"call_duration_seconds{lock}": 2, "acquire_duration_seconds{lock}": 4, "holds{}": 2,
		})
		got.between(t, "acquire_duration_seconds_sum{lock}", 6, 7)
		got.between(t, "call_duration_seconds_sum{put}", 0.001, 0.1)
		got.between(t, "oldest_lock_age_seconds{}", 6, 7)
		got.between(t, "disk_sync_duration_seconds{}", 4, 1000)
		got.between(t, "disk_used_bytes{}", 100, 1<<30)
		got.between(t, "peer_rtt_seconds{}", 5, 1000)
		got.between(t, "peer_last_rtt_seconds{"+c.Node(1).Name()+"}", 0.001, 0.005)
		if _, own := got["oarlock_calls_total{list,ok}"]; own || len(got) != before {
			t.Errorf("got %d series after %d, and the collector's own calls: %v; want no new series", len(got), before, own)
		}
	})
}

// The metrics follow a cluster through the loss of a node and of its quorum, and a scrape never
// waits longer than Options.Wait.
func TestCollector_Failures(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		owner := c.AwaitOwner(1)
		a, b := (owner+1)%3, (owner+2)%3
		scrapeA, scrapeB := collect(t, c.Node(a)), collect(t, c.Node(b))
		scrapeA().want(t, series{
			"health{healthy}": 1, "failure_tolerance{}": 1, "shards_without_owner{}": 0, "shards_degraded{}": 0,
			"members{alive}": 3, "node_state{running}": 1, "shards{}": 2, "source_up{cron}": 1,
		})

		c.Kill(owner)
		time.Sleep(15 * time.Second)
		got := scrapeA()
		got.want(t, series{"health{degraded}": 1, "failure_tolerance{}": 0, "shards_without_owner{}": 0, "shards_degraded{}": 2, "members{failed}": 1})
		const failovers = "oarlock_ownership_changes_total{failover,gained}"
		if sum := got[failovers] + scrapeB()[failovers]; sum < 1 {
			t.Errorf("got %v failovers, want at least 1", sum)
		}

		c.Kill(b)
		time.Sleep(5 * time.Second)
		c.Node(a).ShardAt(1).Get(t.Context(), "k")
		began := time.Now()
		got = scrapeA()
		if took := time.Since(began); took > defaultWait {
			t.Errorf("the scrape took %v, want at most %v", took, defaultWait)
		}
		got.want(t, series{"health{unavailable}": 1, "shards_without_owner{}": 2, "calls_total{get,no_quorum}": 1, "call_failures_total{get}": 1})
		time.Sleep(readTimeout)
		scrapeA().want(t, series{"source_up{cron}": 0, "source_up{disk}": 1})

		n := c.Node(a)
		c.Close(a)
		collect(t, n)().want(t, series{"node_state{closed}": 1, "source_up{health}": 0})
	})
}

// A schedule that keeps failing is overdue until it is paused, and a backup sets its timestamp.
func TestCollector_CronAndBackup(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		scrape := collect(t, n)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		// The goroutine stops with ctx.
		go cron.Run(ctx, n, "billing", cron.Every(time.Second), &cron.Options{Logger: slog.New(slog.DiscardHandler)},
			func(context.Context, cron.Job) error { return errors.New("no database") })
		time.Sleep(20 * time.Second)
		got := scrape()
		got.want(t, series{"cron_overdue_schedules{waiting}": 1, "last_backup_timestamp_seconds{}": 0, "jobs_held{}": 0})
		got.between(t, "cron_overdue_seconds{waiting}", 15, 21)

		if err := cron.Pause(ctx, n, "billing"); err != nil {
			t.Fatal(err)
		}
		began := float64(time.Now().Unix())
		if _, err := n.Backup(ctx, io.Discard, nil); err != nil {
			t.Fatal(err)
		}
		got = scrape()
		got.want(t, series{"cron_overdue_seconds{waiting}": 0, "cron_schedules{paused}": 1})
		got.between(t, "last_backup_timestamp_seconds{}", began, began+1)
	})
}

// A read that hangs is not repeated, and its previous result stands in for a limited time.
func TestCollector_HungSource(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, cl *nodetest.Cluster) {
		c, f, reads, resume := New(cl.Node(0), nil), gauge("oarlock_test", "A test."), 0, make(chan struct{})
		defer c.Close()
		defer close(resume)
		c.sources = []*source{{name: "test", families: []family{f}, read: func(context.Context, *node.Node) ([]prometheus.Metric, error) {
			reads++
			if reads > 1 {
				<-resume
			}
			return []prometheus.Metric{f.sample(7)}, nil
		}}}
		scrape := scraper(t, c)
		scrape()
		scrape().want(t, series{"test{}": 7, "source_up{test}": 1})
		time.Sleep(maxPending)
		got := scrape()
		if _, stale := got["oarlock_test{}"]; stale || got["oarlock_source_up{test}"] != 0 {
			t.Errorf("got a stale value: %v, and source_up %v; want neither", stale, got["oarlock_source_up{test}"])
		}
	})
}

// peers collects only the observer's metrics, for the given members.
type peers struct {
	*events
	members []node.Member
}

func (p peers) Describe(chan<- *prometheus.Desc)    {}
func (p peers) Collect(ch chan<- prometheus.Metric) { p.collect(ch, p.members) }

// Names from gossip cannot break a scrape, even if they are not text or not unique.
func TestCollector_HostileNames(t *testing.T) {
	p := peers{events: newEvents()}
	for i, name := range []string{"\xff", "\xfe", "\x1b]0;x\a", "a\nb", "twin", "twin", "\u202e", ""} {
		p.members = append(p.members, node.Member{ID: fmt.Sprint(i), Name: name, State: node.MemberAlive})
		p.observer().Ping(fmt.Sprint(i), time.Duration(i+1)*time.Second)
	}
	scraper(t, p)().want(t, series{
		`peer_last_rtt_seconds{"\xff"}`: 1, `peer_last_rtt_seconds{"\xfe"}`: 2, `peer_last_rtt_seconds{"\x1b]0;x\a"}`: 3,
		`peer_last_rtt_seconds{twin}`: 6,
	})
}
