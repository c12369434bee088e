package metrics

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// A node counts its tasks by state, and their restarts, moves and failed stops.
func TestCollector_Tasks(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, scrape := t.Context(), collect(t, c.Node(1))
		run := func(i int) *task.Set[int] {
			set := must(task.Open[int](ctx, c.Node(i), "feeds", &task.Options{PerKey: true}))
			go set.Run(ctx, func(ctx context.Context, t *task.Task[int]) error { // Stops with the test.
				<-ctx.Done()
				if t.Key == "a" {
					return errors.New("the last save failed")
				}
				return nil
			})
			return set
		}
		step := func(err error, want series) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
			scrape().want(t, want)
		}
		set := run(1)
		step(set.Replace(ctx, map[string]int{"a": 0, "b": 0, "c": 0}), series{"tasks{feeds,running}": 3, "tasks{feeds,paused}": 0})
		step(set.Pause(ctx, "a"), series{"tasks{feeds,running}": 2, "tasks{feeds,paused}": 1, "task_failed_stops_total{feeds}": 1})
		step(set.Restart(ctx, "b"), series{"task_restarts_total{feeds}": 1, "task_moves_total{feeds}": 0})
		run(0)
		step(c.Node(1).HandOver(ctx), series{"tasks{feeds,running}": 0, "task_restarts_total{feeds}": 1, "task_moves_total{feeds}": 2})
	})
}

// The first sets keep their labels, and all later sets share one label.
func TestTaskSets_Bounded(t *testing.T) {
	var sets taskSets
	for i := range 1000 {
		sets.label(fmt.Sprint(i))
	}
	for set, want := range map[string]string{"0": "0", "49": "49", "50": "", "999": ""} {
		if got := sets.label(set); got != want {
			t.Errorf("set %s: got the label %q, want %q", set, got, want)
		}
	}
}
