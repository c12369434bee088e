package metrics

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// A node counts a loop's keys, and reports its last finished round and how late the next one is.
func TestCollector_Loops(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		scrape := collect(t, c.Node(0))
		var down, failed atomic.Bool
		l := sweep.Loop{Name: "billing", Every: time.Minute}
		l.Keys = func(context.Context) ([]string, error) {
			if down.Load() {
				return nil, errors.New("the database is down")
			}
			return []string{"a", "b", "c"}, nil
		}
		l.Do = func(context.Context, sweep.Part, string) error {
			if !failed.Swap(true) {
				return errors.New("the first call fails")
			}
			return nil
		}
		round := time.Now().Truncate(time.Minute).Add(time.Minute)
		time.Sleep(time.Until(round))
		go l.Run(t.Context(), c.Node(0)) // Stops with the test.
		time.Sleep(5 * time.Second)
		finished := float64(round.Unix())
		scrape().want(t, series{
			"loop_keys_total{billing,done}": 3, "loop_keys_total{billing,failed}": 1,
			"loop_finished_round_timestamp_seconds{billing}": finished, "loop_late_seconds{billing}": 0,
		})
		down.Store(true)
		time.Sleep(time.Until(round.Add(150 * time.Second)))
		got := scrape()
		got.want(t, series{"loop_finished_round_timestamp_seconds{billing}": finished, "work_failing{listing,billing}": 1})
		got.between(t, "loop_late_seconds{billing}", 30, 31)
	})
}

// A loop with a schedule is late if its round outlasts the next due time, but not during a pause. The schedule behind
// the loop is not counted as one of cron's, and a pause is neither a failure nor a long run.
func TestCollector_ScheduledLoop(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		scrape := collect(t, n)
		var down atomic.Bool
		l := sweep.Loop{Name: "billing", Schedule: cron.Every(time.Minute)}
		l.Keys = func(context.Context) ([]string, error) {
			if down.Load() {
				return nil, errors.New("the database is down")
			}
			return []string{"a"}, nil
		}
		l.Do = func(context.Context, sweep.Part, string) error { return nil }
		round := time.Now().Truncate(time.Minute).Add(time.Minute)
		go l.Run(ctx, n) // Stops with the test.
		time.Sleep(time.Until(round.Add(15 * time.Second)))
		finished := float64(round.Unix())
		scrape().want(t, series{"loop_finished_round_timestamp_seconds{billing}": finished, "loop_late_seconds{billing}": 0})

		down.Store(true)
		time.Sleep(time.Until(round.Add(150 * time.Second)))
		got := scrape()
		got.between(t, "loop_late_seconds{billing}", 29, 31)
		got.want(t, series{"cron_schedules{running}": 0, "cron_schedules{waiting}": 0, "cron_overdue_seconds{running}": 0})

		if err := sweep.Pause(ctx, n, l.Name); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Minute)
		got = scrape()
		got.want(t, series{
			"loop_finished_round_timestamp_seconds{billing}": finished, "loop_late_seconds{billing}": 0,
			"cron_overdue_seconds{waiting}": 0, "oldest_run_age_seconds{}": 0,
		})
		for name, value := range got {
			if strings.HasPrefix(name, "work_failing") && value != 0 {
				t.Errorf("got %s = %v during a pause, want 0", name, value)
			}
		}
	})
}

// A node that has never run a loop with a schedule reports the due round that no process runs.
func TestCollector_UnattendedLoop(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		round := time.Now().Truncate(time.Minute).Add(time.Minute)
		go idleLoop("billing").Run(t.Context(), c.Node(0)) // Stops with the node.
		time.Sleep(5 * time.Second)
		c.Shutdown(0)
		c.Restart(0)
		time.Sleep(time.Until(round.Add(10 * time.Second)))
		collect(t, c.Node(0))().between(t, "loop_late_seconds{billing}", 10, 11)
	})
}

func idleLoop(name string) sweep.Loop {
	l := sweep.Loop{Name: name, Schedule: cron.Every(time.Minute), Concurrency: 1}
	l.Keys = func(context.Context) ([]string, error) { return []string{"acme"}, nil }
	l.Do = func(context.Context, sweep.Part, string) error { return nil }
	return l
}
