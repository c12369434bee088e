package rig

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// Roll restarts the nodes one at a time with another binary or config, while the load runs. stop is
// Cluster.Stop or Cluster.Kill.
//
// Before the next restart, the new process must own a shard, so that old and new processes are sure
// to call each other.
func (l *Load) Roll(stop func(i int), binary string, config Config) {
	c := l.c
	c.t.Helper()
	for i := range c.Len() {
		l.restart(i, stop, binary, config, func() bool { return c.ownsShard(i) })
	}
}

// Restart restarts one node as Roll does, but does not wait until the node owns a shard. A node
// that has restarted several times is given none for a while.
func (l *Load) Restart(i int, stop func(i int), binary string, config Config) {
	l.c.t.Helper()
	l.restart(i, stop, binary, config, func() bool { return true })
}

// restart restarts node i, and waits until it has settled and the load makes progress on all nodes.
// Locks that the other nodes hold must survive.
func (l *Load) restart(i int, stop func(i int), binary string, config Config, settled func() bool) {
	c := l.c
	c.t.Helper()
	c.t.Logf("restarting node %d as %s", i, filepath.Base(binary))
	verify := c.holdLocks(i)
	stop(i)
	c.Start(i, binary, config)
	c.AwaitReady()
	c.Await(fmt.Sprintf("node %d has settled", i), settled)
	l.AwaitProgress()
	verify()
}

// holdLocks has every node but the restarted one acquire locks. The returned function verifies
// that the locks are still held, and that the restarted node can acquire them only after release.
func (c *Cluster) holdLocks(restarted int) (verify func()) {
	c.t.Helper()
	type held struct {
		node  int
		name  string
		token uint64
	}
	var locks []held
	for i := range c.Len() {
		if i == restarted {
			continue
		}
		for k := range 4 { // several names, to reach several shards
			name := fmt.Sprintf("held/%d/%d", i, k)
			locks = append(locks, held{i, name, c.Must(i, protocol.Request{Op: "lock", Key: name}).Number})
		}
	}
	return func() {
		c.t.Helper()
		for _, h := range locks {
			if r := c.Do(restarted, protocol.Request{Op: "lock", Key: h.name}); r.Kind != protocol.Held {
				c.t.Fatalf("node %d tried lock %s, which node %d holds: got %+v, want ErrHeld", restarted, h.name, h.node, r)
			}
			c.Must(h.node, protocol.Request{Op: "check", Key: h.name, Token: h.token})
			c.Must(h.node, protocol.Request{Op: "unlock", Key: h.name, Token: h.token})
			next := c.Must(restarted, protocol.Request{Op: "lock", Key: h.name}).Number
			if next <= h.token {
				c.t.Fatalf("lock %s: got token %d after %d", h.name, next, h.token)
			}
			c.Must(restarted, protocol.Request{Op: "unlock", Key: h.name, Token: next})
		}
	}
}

// ownsShard reports whether node i owns a shard other than the system shard.
func (c *Cluster) ownsShard(i int) bool {
	type shard struct {
		Shard int
		Owned bool
	}
	var status struct{ Shards []shard }
	c.Status(i, &status)
	return slices.ContainsFunc(status.Shards, func(s shard) bool { return s.Owned && s.Shard != 0 })
}
