//go:build integration

package placement_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node dies right after it is assigned replicas, while another node is already down. No quorum is
// lost, because the new replicas never voted. Another node takes its place.
//
// See https://github.com/etcd-io/etcd/issues/3505.
func TestPlacement_DeadJoinerCostsNoQuorum(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(nil), func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(nil)
		id := c.Node(i).ID()
		c.Kill(0)
		c.Await("replicas to be laid out on the new node", func() bool {
			return harness.HasReplicas(c, 1, id)
		})
		c.Kill(i)
		for s := 1; s <= 2; s++ {
			if _, err := c.Node(1).ShardAt(s).Put(t.Context(), "k", nil, nil); err != nil {
				t.Errorf("shard %d: %v", s, err)
			}
		}
		c.Restart(0)
		c.Add(nil)
		harness.AwaitReplicated(c)
	})
}

// A replica added after log compaction receives a snapshot, and later membership changes still
// succeed.
//
// See https://github.com/matrixorigin/matrixone/pull/23281.
func TestPlacement_NewReplicaJoinsBySnapshot(t *testing.T) {
	o := harness.GrowingCluster(nil)
	o.Env = func(_ int, e *env.Env) { e.SnapshotEntries, e.KeptEntries = 50, 5 }
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 300 {
			if _, err := c.Node(0).ShardAt(1).Put(t.Context(), fmt.Sprint(i%7), []byte(fmt.Sprint(i)), nil); err != nil {
				t.Fatal(err)
			}
		}
		for range harness.UnderRace(2, 1) {
			i := c.Add(nil)
			if err := c.Node(c.AwaitOwner(1)).Drain(harness.Within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			harness.AwaitReplicated(c)
			if r, err := c.Node(i).ShardAt(1).Get(t.Context(), "5"); err != nil || string(r.Value) != "299" && string(r.Value) != "292" {
				t.Errorf("after a move: %q, %v", r.Value, err)
			}
		}
	})
}

// No replica moves needlessly, however often the owner of the shard map changes.
//
// See https://github.com/akkadotnet/akka.net/issues/8583.
func TestPlacement_StableAcrossPlanners(t *testing.T) {
	harness.Run(t, 5, harness.GrowingCluster(nil), func(t *testing.T, c *nodetest.Cluster) {
		harness.AwaitReplicated(c)
		before := harness.ReplicaSets(c.Node(0))
		for range harness.Scale(5, 50) {
			owner := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.Status().Shards[0].Owned })
			c.Shutdown(owner)
			c.Restart(owner)
			c.AwaitReady()
			time.Sleep(5 * time.Second)
		}
		if after := harness.ReplicaSets(c.Node(0)); after != before {
			t.Errorf("replicas moved:\n%s\nbefore:\n%s", after, before)
		}
	})
}

// A cluster that grows from one node in steps of any size settles each time, with all replicas on
// live nodes and no data lost.
//
// See https://github.com/apache/helix/issues/3049.
func TestPlacement_GrowsInSteps(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		o := harness.GrowingCluster(nil)
		o.Replicas = 3
		c := nodetest.New(t, 1, o)
		c.AwaitReady()
		lock, err := c.Node(0).ShardAt(1).Lock(t.Context(), "l", nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Track("l", lock)
		for _, nodes := range []int{2, 3, harness.Scale(5, 10)} {
			for c.Len() < nodes {
				c.Add(nil)
			}
			time.Sleep(10 * time.Second)
			if nodes > 2 {
				harness.AwaitReplicated(c)
			}
		}
		if err := lock.Check(); err != nil {
			t.Errorf("lock: %v", err)
		}
	})
}

// Nodes with ephemeral disks are replaced one by one, each after its successor has joined. No write
// or lock is lost, although none of the original nodes remains.
func TestShutdown_Ephemeral(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(func(c *node.Config) { c.Ephemeral, c.ReplaceAfter = true, 5*time.Minute }), func(t *testing.T, c *nodetest.Cluster) {
		caller := c.Add(func(c *node.Config) { c.NoReplicas, c.Ephemeral = true, false })
		s := c.Node(caller).ShardAt(1)
		lock, err := s.Lock(t.Context(), "l", nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Track("l", lock)
		all := harness.UnderRace(3, 1)
		for i := range all {
			key := fmt.Sprint("k", i)
			if _, err := s.Put(t.Context(), key, []byte(key), nil); err != nil {
				t.Fatal(err)
			}
			c.Add(nil)
			time.Sleep(10 * time.Second)
			if took := c.Shutdown(i); took > 20*time.Second {
				t.Errorf("shutdown took %v, want less than Kubernetes gives", took)
			}
			c.Wipe(i)
			harness.AwaitReplicated(c)
		}
		for i := range all {
			key := fmt.Sprint("k", i)
			if r, err := s.Get(t.Context(), key); err != nil || string(r.Value) != key {
				t.Errorf("%s is %q, %v", key, r.Value, err)
			}
		}
		if err := lock.Check(); err != nil {
			t.Errorf("lock: %v", err)
		}
	})
}

// A node with a persistent disk dies. Before it is replaced, an ephemeral node is shut down for
// replacement too. Enough nodes are up throughout, and nothing is lost.
func TestShutdown_Ephemeral_WhileAnotherIsAway(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(func(c *node.Config) { c.Ephemeral, c.ReplaceAfter = c.Name != "node-0", 5*time.Minute }), func(t *testing.T, c *nodetest.Cluster) {
		harness.MustPut(t, c.Node(2).ShardAt(1), "k", "v")
		c.Add(nil)
		c.Kill(0)
		c.Wipe(0)
		time.Sleep(40 * time.Second)
		c.Add(nil)
		time.Sleep(10 * time.Second)
		c.Shutdown(1)
		c.Wipe(1)
		time.Sleep(5 * time.Second) // a lease from before is over
		if r, err := c.Node(2).ShardAt(1).Get(harness.Within(t, 20*time.Second), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("got %q, %v", r.Value, err)
		}
	})
}

// An ephemeral node is shut down while it is the planner and shards move one at a time. Nothing is
// lost.
func TestShutdown_Ephemeral_ThePlanner(t *testing.T) {
	few := harness.GrowingCluster(func(c *node.Config) { c.Ephemeral, c.ReplaceAfter, c.MaxMoves = c.Name != "node-0", 5*time.Minute, 1 })
	few.Shards = 4
	harness.Run(t, 3, few, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 4 {
			harness.MustPut(t, c.Node(2).ShardAt(i+1), "k", "v")
		}
		c.Add(nil)
		planner := func() int {
			m, _, err := c.Node(3).Owner(t.Context(), 0)
			if err != nil {
				t.Fatal(err)
			}
			return slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return c.Node(i) != nil && c.Node(i).ID() == m.ID })
		}
		c.Kill(0)
		c.Wipe(0)
		time.Sleep(40 * time.Second)
		c.Add(nil)
		time.Sleep(10 * time.Second)
		left := planner()
		if took := c.Shutdown(left); took > 20*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
		c.Wipe(left)
		time.Sleep(5 * time.Second) // a lease from before is over
		for i := range 4 {
			if r, err := c.Node(3).ShardAt(i+1).Get(harness.Within(t, 20*time.Second), "k"); err != nil || string(r.Value) != "v" {
				t.Errorf("shard %d: got %q, %v", i+1, r.Value, err)
			}
		}
	})
}

// A rebalancing move waits for the owner's callback to return, and only then does the next callback
// start.
//
// See https://github.com/awslabs/amazon-kinesis-client/issues/265.
func TestBalancer_MoveWaitsForCallback(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(nil), func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		type turn struct {
			shard       int
			from, until time.Time
		}
		var mu sync.Mutex
		var turns []turn
		var owning sync.WaitGroup
		work := func(ctx context.Context, o node.Ownership) error {
			began := time.Now()
			<-ctx.Done()
			time.Sleep(time.Second) // to finish what it began
			mu.Lock()
			defer mu.Unlock()
			turns = append(turns, turn{o.Shard().ID(), began, time.Now()})
			return nil
		}
		for _, n := range c.Nodes() {
			owning.Go(func() { _ = n.Own(ctx, nil, work) }) // stops with ctx
		}
		time.Sleep(10 * time.Second)
		for range 2 {
			n := c.Node(c.Add(nil))
			owning.Go(func() { _ = n.Own(ctx, nil, work) }) // stops with ctx
			time.Sleep(10 * time.Second)
			if err := c.Node(c.AwaitOwner(1)).Drain(harness.Within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
		}
		cancel()
		owning.Wait()
		last := map[int]turn{}
		for _, x := range turns {
			if y, ok := last[x.shard]; ok && x.from.Before(y.until) {
				t.Errorf("shard %d: a callback began at %v, while the last one ran until %v", x.shard, x.from, y.until)
			}
			last[x.shard] = x
		}
		if len(turns) < 4 {
			t.Errorf("got %d callbacks, want that shards changed hands", len(turns))
		}
	})
}

// A returning replica catches up with a busy shard over a slow link. The log entries that it lacks
// are retained until it has them, however many snapshots are taken meanwhile.
//
// See https://github.com/hashicorp/consul/pull/6186.
func TestCatchUp_WithBusyShard(t *testing.T) {
	o := &nodetest.Options{Shards: 1, Env: func(_ int, e *env.Env) { e.SnapshotEntries = 20 }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		slow := harness.Others(c, owner)[0]
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var wg sync.WaitGroup
		wg.Go(func() { // stops with ctx
			for ctx.Err() == nil {
				_, _ = c.Node(owner).ShardAt(1).Put(ctx, "k", make([]byte, 500), nil)
				time.Sleep(20 * time.Millisecond)
			}
		})
		c.Isolate(slow)
		time.Sleep(10 * time.Second)
		c.Heal()
		for _, i := range harness.Others(c, slow) {
			c.Delay(slow, i, 300*time.Millisecond, 0)
		}
		applied := func(i int) uint64 { return c.Node(i).Status().Shards[1].Applied }
		c.Await("the replica to catch up", func() bool { return applied(slow)+100 > applied(owner) })
		cancel()
		wg.Wait()
	})
}
