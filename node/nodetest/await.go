package nodetest

import (
	"context"
	"time"
)

const (
	look  = 5 * time.Millisecond // polling interval of the Await methods
	waits = 5 * time.Minute      // their timeout, in virtual time
	quiet = 3 * time.Second      // time without pending moves; longer than gossip takes to spread
)

// Owner returns the index of the node that currently believes it owns the shard, or -1.
func (c *Cluster) Owner(shard int) int {
	for _, m := range c.all() {
		if n := m.running(); n != nil {
			if _, ok := n.ShardAt(shard).Owned(); ok {
				return m.i
			}
		}
	}
	return -1
}

// Replicas returns the indexes of the running nodes that have a replica of the shard.
func (c *Cluster) Replicas(shard int) []int {
	var nodes []int
	for _, m := range c.all() {
		if n, inside := m.look(); n != nil && !ended(n) {
			if _, ok := inside.Applied(shard); ok {
				nodes = append(nodes, m.i)
			}
		}
	}
	return nodes
}

// Term returns the Raft term of node i's replica of the shard, or 0 if the node is down or has no
// replica. Every election raises the term.
func (c *Cluster) Term(shard, i int) (term uint64) {
	if n, inside := c.member(i).look(); n != nil && !ended(n) {
		_, term = inside.Leads(shard)
	}
	return term
}

// AwaitOwner waits until a node owns the shard and returns that node's index. In a cluster's first
// seconds, and after a node returns, rebalancing may soon move the shard; see AwaitSettled.
func (c *Cluster) AwaitOwner(shard int) int {
	c.t.Helper()
	i := -1
	c.Await("an owner of the shard", func() bool {
		i = c.Owner(shard)
		return i >= 0
	})
	return i
}

// AwaitSettled calls AwaitReady and then waits until every shard has its final replicas and its
// preferred owner. They stay until a node joins or leaves. Without it, a test that looks up a
// shard's owner and kills it a few seconds later may kill a node that no longer owns the shard.
//
// Replicas move to an added node after 30 seconds, or two minutes if a shard has only one.
// AwaitSettled waits for that, but not for Config.ReplaceAfter to pass for a node that is down.
//
// A node that was repeatedly partitioned or crashed gets its shards back after a growing delay.
// AwaitSettled waits at most 5 minutes for that, then logs a message and returns.
func (c *Cluster) AwaitSettled() {
	c.t.Helper()
	c.AwaitReady()
	var asked time.Time
	start := time.Now()
	began := start
	c.Await("shards that stay", func() bool {
		if time.Since(asked) < 10*look { // the check is expensive
			return false
		}
		asked = time.Now()
		for _, m := range c.all() {
			if n, inside := m.look(); n != nil && !ended(n) && !inside.Settled() {
				began = time.Now()
			}
		}
		return time.Since(began) >= quiet || time.Since(start) > waits-time.Second
	})
	if time.Since(began) < quiet {
		c.t.Logf("after %v there are still owners or replicas to move", waits)
	}
}

// AwaitReady waits until every running node is ready; see node.Node.Ready.
func (c *Cluster) AwaitReady() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waits)
	defer cancel()
	for _, m := range c.all() {
		n := m.up()
		if n == nil {
			continue
		}
		stop := c.checks.byDeadline(ctx, "ready")
		err := n.Ready(ctx)
		stop()
		if err != nil {
			c.t.Fatalf("node %d is not ready after %v: %v", m.i, waits, err)
		}
	}
}

// AwaitOwnedBy waits until node i owns the shard.
func (c *Cluster) AwaitOwnedBy(shard, i int) {
	c.t.Helper()
	c.Await("the node to own the shard", func() bool { return c.Owner(shard) == i })
}

// Await polls ok until it returns true, and fails the test after 5 minutes of virtual time. what
// describes the condition in the failure message.
func (c *Cluster) Await(what string, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(look) {
		if time.Since(began) > waits {
			c.t.Fatalf("waited %v for %s", waits, what)
		}
	}
}
