package metrics

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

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
