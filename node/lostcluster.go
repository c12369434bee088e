package node

import (
	"context"
	"slices"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// lostClusterAdvice says what to do if the cluster's data may be gone for good, or returns "". Any node
// that stays, even a client, makes new nodes join such a cluster. Only an operator can tell that from a
// partition, so the nodes never bootstrap again by themselves.
func (n *Node) lostClusterAdvice() string {
	cl := n.cluster.Load()
	if cl == nil || n.guest() {
		return ""
	}
	running := n.peers.Gossip.Select(func(m membership.Member) bool {
		return peer.Up(m) && m.Cluster == cl.Plan.GetCluster()
	})
	// A client that sees no node with a disk is more probably partitioned.
	if !slices.ContainsFunc(running, func(m membership.Member) bool { return !m.NoReplicas }) ||
		!slices.ContainsFunc(cl.Shards, n.mayBeLost) {
		return ""
	}
	var names []string
	for _, m := range running {
		names = append(names, n.member(m).Label())
	}
	return "the nodes that store the cluster's data are gone: start them again with their directories. " +
		"If the directories are lost, as with Ephemeral nodes, the cluster cannot recover, and new nodes join it while any member runs: " +
		"stop all members together, including clients (" + listNodes(names) + "), and then restore a backup or start with empty directories"
}

// mayBeLost reports whether a shard has lost its quorum with nodes that probably do not return. Such
// nodes were ephemeral, or this node has come with an empty directory and has never met them.
func (n *Node) mayBeLost(s *topology.Shard) bool {
	replicas, lost := s.Present(), 0
	newcomer := n.cfg.Ephemeral || !slices.Contains(n.cluster.Load().Nodes(), n.ID())
	for _, r := range replicas {
		m, known := n.peers.Gossip.Member(r.GetNode())
		diskGone := known && m.Ephemeral && !peer.Up(m)
		neverMet := !known && newcomer
		if diskGone || neverMet {
			lost++
		}
	}
	return 2*lost > len(replicas)
}

// logLostCluster logs the advice on a node that has joined a lost cluster.
func (n *Node) logLostCluster(ctx context.Context) {
	if !syncx.Sleep(ctx, 2*peer.Proven) || !n.dir.State().New {
		return
	}
	if advice := n.lostClusterAdvice(); advice != "" {
		n.rt.Log.Error(advice)
	}
}
