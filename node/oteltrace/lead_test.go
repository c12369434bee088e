package oteltrace_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/oteltrace"
	"github.com/oarlock/oarlock/node/task"
)

// The elections of Lead and Sync have no spans, because a follower may wait for weeks. The calls of
// their callbacks have spans.
func TestEnable_Lead(t *testing.T) {
	run(t, oteltrace.Options{Keys: true}, nodetest.Options{}, func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var running sync.WaitGroup
		for _, n := range c.Nodes() {
			lead := func(ctx context.Context, _ *node.Leadership) error {
				_, _ = n.ShardAt(1).Get(ctx, "lead")
				<-ctx.Done()
				return ctx.Err()
			}
			list := func(ctx context.Context) (map[string]int, error) {
				_, _ = n.ShardAt(1).Get(ctx, "sync")
				return map[string]int{"acme": 1}, nil
			}
			set, err := task.New[int](n, "tenants", nil)
			check(t, err)
			running.Go(func() { _ = n.ShardAt(1).Lead(ctx, "scheduler", lead) }) // Stops with ctx.
			running.Go(func() { _ = set.Sync(ctx, time.Hour, list) })            // Stops with ctx.
		}
		running.Wait()
		var got []string
		for _, span := range c.spans.Started() {
			got = append(got, span.Name()+" "+valueOf(span, "key").AsString())
		}
		slices.Sort(got)
		got = slices.Compact(got)
		if want := []string{"oarlock get lead", "oarlock get sync"}; !slices.Equal(got, want) {
			t.Errorf("got the spans %q, want %q", got, want)
		}
	})
}
