//go:build integration

package ownership_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Two workers split the shards evenly, whatever the number of nodes without Own. After a failure,
// the other worker runs all shards within the time that TestFailover_Time allows.
func TestOwn_BesideIdleNodes(t *testing.T) {
	for name, x := range map[string]struct {
		nodes, shards int
		fault         func(c *nodetest.Cluster, i int)
		most          time.Duration
	}{
		"Crash":     {3, 16, (*nodetest.Cluster).Kill, 900 * time.Millisecond},
		"Silence":   {3, 4, (*nodetest.Cluster).Isolate, 1500 * time.Millisecond},
		"ThreeIdle": {5, 4, (*nodetest.Cluster).Kill, 900 * time.Millisecond},
		// Only the idle node has the whole log, so it must win the election.
		"WorkerLags": {3, 2, func(c *nodetest.Cluster, i int) {
			c.Reject(0, 1)
			for s := range c.Node(i).Shards() {
				if _, ok := s.Owned(); ok {
					_, _ = s.Put(context.Background(), "k", nil, nil)
				}
			}
			c.Kill(i)
		}, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			harness.InBubble(t, func(t *testing.T) {
				c, running := nodetest.New(t, x.nodes, &nodetest.Options{Shards: x.shards}), harness.NewOwnCounter()
				defer running.Own(t, c, 0, 0)()
				defer running.Own(t, c, 1, 0)()
				c.AwaitSettled()
				if got, want := running.Counts(2), []int{x.shards / 2, x.shards / 2}; !slices.Equal(got, want) {
					t.Errorf("got the split %v, want %v", got, want)
				}
				time.Sleep(4 * time.Second) // Connections that have just been made are redialled more slowly.
				x.fault(c, 0)
				time.Sleep(x.most)
				if got := running.Counts(2)[1]; got != x.shards {
					t.Errorf("the other worker runs %d shards after %v, want %d", got, x.most, x.shards)
				}
			})
		})
	}
}
