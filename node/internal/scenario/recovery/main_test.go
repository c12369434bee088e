//go:build integration

package recovery_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func TestMain(m *testing.M) { harness.Main(m) }

// An outage is a cluster in which two nodes of shard 1 are about to fail. Every shard has the record k.
type outage struct {
	*nodetest.Cluster
	t        *testing.T
	pair     []int // the two nodes
	survivor int   // has the third replica, and owns the shard
	others   []int
}

func run(t *testing.T, nodes int, o *nodetest.Options, test func(t *testing.T, c *outage)) {
	t.Helper()
	harness.Run(t, nodes, o, func(t *testing.T, c *nodetest.Cluster) {
		for s := range c.Node(0).Shards() {
			harness.MustPut(t, s, "k", "v")
		}
		x := &outage{Cluster: c, t: t}
		x.choose()
		test(t, x)
	})
}

func ephemeral(_ int, c *node.Config) { c.Ephemeral = !c.NoReplicas }

func (c *outage) choose() {
	c.survivor, c.others = c.AwaitOwner(1), harness.Others(c.Cluster, c.Replicas(1)...)
	c.pair = slices.DeleteFunc(c.Replicas(1), func(i int) bool { return i == c.survivor })
}

func (c *outage) node() *node.Node { return c.Node(c.survivor) }

func (c *outage) shard() *node.Shard { return c.node().ShardAt(1) }

// kill ends the processes, and waits until gossip has noticed.
func (c *outage) kill(nodes ...int) {
	for _, i := range nodes {
		c.Kill(i)
	}
	time.Sleep(10 * time.Second)
}

func (c *outage) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *outage) plan(o *node.RecoveryOptions) node.RecoveryPlan {
	c.t.Helper()
	plan, err := c.node().PlanRecovery(c.t.Context(), o)
	c.must(err)
	return plan
}

func (c *outage) recover(o *node.RecoveryOptions) {
	c.t.Helper()
	c.must(c.node().Recover(c.t.Context(), c.plan(o).Confirmation, o))
}

// wantRecord checks that every running node reads the value v from shard 1, and can write there.
func (c *outage) wantRecord(key string) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if r, err := n.ShardAt(1).Get(c.t.Context(), key); err != nil || string(r.Value) != "v" {
			c.t.Fatalf("%s: a write is lost: got %q, %v for %s, want v", n.Name(), r.Value, err, key)
		}
		harness.MustPut(c.t, n.ShardAt(1), "probe", "")
	}
}

// background runs f until the test ends.
func (c *outage) background(f func(ctx context.Context)) {
	var wg sync.WaitGroup
	wg.Go(func() { f(c.t.Context()) }) // Stops with the test.
	c.t.Cleanup(wg.Wait)
}

// writeTail leaves a write in the survivor's log that is never committed.
func (c *outage) writeTail(key string) {
	harness.MustPut(c.t, c.shard(), "probe", "") // opens the session
	c.cutOff(c.pair[0])
	c.cutOff(c.pair[1])
	_, err := c.shard().Put(harness.Within(c.t, time.Second), key, []byte("v"), nil)
	harness.WantErr(c.t, "a write without a quorum", err, node.ErrUnknown)
}

// cutOff is like Isolate, but HealLink can undo it.
func (c *outage) cutOff(i int) {
	for _, k := range harness.Others(c.Cluster, i) {
		c.Drop(i, k)
	}
}
