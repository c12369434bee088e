package oteltrace_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/oteltrace"
	"github.com/oarlock/oarlock/node/task"
)

// Each run has a span for its start and a span for its stop, and neither covers the run.
func TestEnable_Tasks(t *testing.T) {
	const runTime, stopTime = 5 * time.Second, 300 * time.Millisecond
	run(t, oteltrace.Options{Keys: true}, nodetest.Options{}, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		var sets []*task.Set[int]
		var lastToken atomic.Int64
		for _, n := range c.Nodes() {
			set, err := task.Open[int](ctx, n, "tenants", nil)
			check(t, err)
			sets = append(sets, set)
			go set.Run(ctx, func(ctx context.Context, tenant *task.Task[int]) error { // Stops with the test.
				if lastToken.Swap(int64(tenant.Token())) == 0 {
					return fmt.Errorf("another lock: %w", node.ErrLost)
				}
				<-ctx.Done()
				time.Sleep(stopTime)
				return ctx.Err()
			})
		}
		set := sets[c.other]
		for _, step := range []func(){
			func() { check(t, set.Put(ctx, "acme", 1)) },
			func() { check(t, set.Put(ctx, "acme", 2)) },
			func() { check(t, set.Restart(ctx, "acme")) },
			func() { check(t, set.Pause(ctx, "acme")) },
			func() { check(t, set.Resume(ctx, "acme")) },
			func() { c.Shutdown(c.owner) },
			func() { check(t, set.Delete(ctx, "acme")) },
		} {
			step()
			time.Sleep(runTime)
		}
		var got []string
		for _, span := range c.spans.Ended() {
			step, ok := strings.CutPrefix(span.Name(), "oarlock task ")
			if !ok {
				continue
			}
			got = append(got, step+" "+valueOf(span, "cause").AsString())
			if took := span.EndTime().Sub(span.StartTime()); took > runTime/2 {
				t.Errorf("got %v for a %s, want much less than a run of %v", took, step, runTime)
			}
		}
		want := []string{
			"start assigned", "stop failed", "start retry", "stop changed", "start assigned", "stop restarted",
			"start assigned", "stop paused", "start assigned", "stop handover", "start assigned", "stop deleted",
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("spans (-want +got):\n%s", diff)
		}
		last := c.named("oarlock task stop")[len(want)/2-1]
		gotLast := fmt.Sprintln(valueOf(last, "task.set").AsString(), valueOf(last, "key").AsString(), valueOf(last, "token").AsInt64(), last.EndTime().Sub(last.StartTime()))
		if wantLast := fmt.Sprintln("tenants", "acme", lastToken.Load(), stopTime); gotLast != wantLast {
			t.Errorf("got the last stop %q, want %q", gotLast, wantLast)
		}
	})
}
