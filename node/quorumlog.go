package node

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// quorumLogInterval also gives nodes that start together the time to find each other.
const quorumLogInterval = 5 * time.Second

// A missingQuorum describes a shard that has too few running replicas to elect a leader.
type missingQuorum struct{ shard, running, needed int }

// logMissingQuorum warns once for each outage in which a local replica lacks a quorum, until ctx ends.
func (n *Node) logMissingQuorum(ctx context.Context) {
	logged := false
	for syncx.Sleep(ctx, quorumLogInterval) && !n.stopping() {
		q, missing := n.findMissingQuorum()
		if missing && !logged {
			n.rt.Log.Warn("a shard has no quorum, so its work and its calls wait: start or reconnect the other nodes that have its replicas",
				"shard", q.shard, "running", q.running, "needed", q.needed)
		}
		logged = missing
	}
}

// findMissingQuorum returns the first shard whose local replica lacks a quorum, according to gossip.
func (n *Node) findMissingQuorum() (q missingQuorum, missing bool) {
	cl := n.cluster.Load()
	if cl == nil {
		return q, false
	}
	for _, local := range cl.shards.Locals {
		if local.Replica() == nil || local.Leader() != 0 {
			continue
		}
		replicas := local.Replicas()
		q = missingQuorum{shard: int(local.ID), needed: len(replicas)/2 + 1}
		for _, r := range replicas {
			if m, ok := n.peers.Gossip.Member(r.GetNode()); ok && peer.Up(m) {
				q.running++
			}
		}
		if q.running < q.needed {
			return q, true
		}
	}
	return q, false
}
