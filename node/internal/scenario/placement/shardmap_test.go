//go:build integration

package placement_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// mapOwner returns the node that owns the shard map.
func mapOwner(c *nodetest.Cluster) int {
	return slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.Status().Shards[0].Owned })
}

// The owner of the shard map is paused in the middle of moves, and another node finishes them. When
// the first one resumes, its pending changes have no effect. Membership also survives a restart of
// all nodes, whatever old placements their directories remember.
//
// See https://github.com/akka/akka-core/issues/28093.
func TestShardMap_StalePlannerChangesNothing(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(nil), func(t *testing.T, c *nodetest.Cluster) {
		for range harness.UnderRace(3, 1) {
			c.Add(nil)
			time.Sleep(5 * time.Second)
			old := mapOwner(c)
			c.Pause(old) // about when the new node gets its replicas
			time.Sleep(10 * time.Second)
			c.Resume(old)
		}
		time.Sleep(30 * time.Second) // also for nodes that have been back for a moment only
		harness.AwaitReplicated(c)
		before := harness.ReplicaSets(c.Node(0))
		for i := range c.Len() {
			c.Kill(i)
		}
		for i := range c.Len() {
			c.Restart(i)
		}
		c.AwaitReady()
		time.Sleep(10 * time.Second)
		for i, n := range c.Nodes() {
			if after := harness.ReplicaSets(n); after != before {
				t.Errorf("node %d: after the restart:\n%s\nbefore:\n%s", i, after, before)
			}
		}
	})
}

// A node with a tenth of the others' election timeout deposes nobody. Shards that are handed over
// repeatedly soon have an owner each time.
//
// See https://github.com/canonical/raft/issues/203.
func TestShardMap_TransfersLeaveAnOwner(t *testing.T) {
	o := harness.GrowingCluster(func(c *node.Config) {
		c.ElectionTimeout = 3 * time.Second
		if c.Name == "node-2" {
			c.ElectionTimeout = 300 * time.Millisecond
		}
	})
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		for i := range harness.Scale(6, 60) {
			key := fmt.Sprint(i)
			c.Shutdown(i % 3)
			for s := 1; s <= 2; s++ {
				if _, err := c.Node((i+1)%3).ShardAt(s).Put(harness.Within(t, 10*time.Second), key, nil, nil); err != nil {
					t.Fatalf("hand-over %d: shard %d: %v", i, s, err)
				}
			}
			c.Restart(i % 3)
			c.AwaitReady()
		}
		time.Sleep(20 * time.Second) // shards have gone back to whom they belong to
		owners := [3]int{mapOwner(c), c.Owner(1), c.Owner(2)}
		time.Sleep(harness.UnderRace(time.Minute, 15*time.Second))
		if now := [3]int{mapOwner(c), c.Owner(1), c.Owner(2)}; now != owners {
			t.Errorf("owners changed without a reason: %v, before %v", now, owners)
		}
	})
}

// A paused node loses a shard and gets it back. It sees both events in order: its callback ends,
// and the next callback's token shows the gap.
//
// See https://github.com/apache/kafka/pull/5291.
func TestOwn_GapInOwnershipIsSeen(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(nil), func(t *testing.T, c *nodetest.Cluster) {
		var mu sync.Mutex
		var heard []string
		var tokens []node.Token
		first := c.AwaitOwner(1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i, n := range c.Nodes() {
			go func() { // stops with ctx
				_ = n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
					if o.Shard().ID() != 1 {
						return nil
					}
					mu.Lock()
					heard, tokens = append(heard, fmt.Sprint("begins on ", i)), append(tokens, o.Token())
					mu.Unlock()
					<-ctx.Done()
					mu.Lock()
					heard = append(heard, fmt.Sprint("ends on ", i))
					mu.Unlock()
					return nil
				})
			}()
		}
		time.Sleep(10 * time.Second)
		c.Pause(first)
		c.Await("another owner", func() bool { o := c.Owner(1); return o >= 0 && o != first })
		second := c.Owner(1)
		c.Resume(first)
		time.Sleep(time.Minute)  // it is unsteady for so long
		c.AwaitOwnedBy(1, first) // which the layout prefers
		time.Sleep(time.Second)
		mu.Lock()
		defer mu.Unlock()
		// The third node may own it for a moment too: while the first is away, one of the two is preferred.
		want := fmt.Sprintf("[begins on %[1]d ends on %[1]d", first)
		for i := 2; i+1 < len(heard); i += 2 {
			other := strings.TrimPrefix(heard[i], "begins on ")
			want += " begins on " + other + " ends on " + other
		}
		want += fmt.Sprintf(" begins on %d]", first)
		if got := fmt.Sprint(heard); got != want || !slices.Contains(heard, fmt.Sprint("begins on ", second)) {
			t.Errorf("got %s, want %s with node %d between", got, want, second)
		}
		if !slices.IsSorted(tokens) || len(slices.Compact(slices.Clone(tokens))) != len(tokens) {
			t.Errorf("got tokens %v, want them to rise", tokens)
		}
	})
}
