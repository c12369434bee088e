package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/recovery"
)

// stoppedShardAdvice says what to do about the shards that seem to have no quorum, or returns "". It
// never blocks, and says nothing about nodes that are probably just restarting.
func (n *Node) stoppedShardAdvice() string {
	cl := n.cluster.Load()
	if cl == nil || n.guest() {
		return ""
	}
	stopped := cl.recovery.Guess()
	if !slices.ContainsFunc(stopped, n.mayBeLost) {
		return ""
	}
	return n.adviceFor(cl, stopped)
}

// mayBeLost reports whether a shard lacks a node that probably does not return. That node was ephemeral,
// or this node has come with an empty directory and has never met it.
func (n *Node) mayBeLost(s recovery.Stopped) bool {
	newcomer := n.cfg.Ephemeral || !slices.Contains(n.cluster.Load().Nodes(), n.ID())
	return s.Begun || slices.ContainsFunc(s.Missing, func(id string) bool {
		m, known := n.peers.Gossip.Member(id)
		return m.Ephemeral || !known && newcomer
	})
}

// adviceFor names the next step, and then the stopped shards with their nodes and copies, whose list may be
// long. Only an operator can tell lost nodes from a partition, so the nodes never recover or bootstrap again
// by themselves.
func (n *Node) adviceFor(cl *cluster, stopped []recovery.Stopped) string {
	running := n.peers.Gossip.Select(func(m membership.Member) bool {
		return peer.Up(m) && m.Cluster == cl.Plan.GetCluster()
	})
	// A client that sees no node with a disk is more probably partitioned.
	if len(stopped) == 0 || !slices.ContainsFunc(running, func(m membership.Member) bool { return !m.NoReplicas }) {
		return ""
	}
	facts := ". There is " + n.describeStopped(stopped)
	if slices.ContainsFunc(stopped, func(s recovery.Stopped) bool { return s.Begun }) {
		return "a recovery has begun: if it was interrupted, run `oarlock recover` again" + facts
	}
	advice := "start or reconnect the missing nodes with their directories, and keep the other nodes running. " +
		"If the directories are lost, `oarlock recover` shows how the shards can continue"
	if stopped[0].Shard != 0 || len(stopped[0].Copies) > 0 {
		return advice + facts
	}
	var ids []string
	for _, m := range running {
		ids = append(ids, m.ID)
	}
	// Any node that stays, even a client, would make new nodes join the old cluster.
	return advice + ". If it finds no copy of the system shard, first save what is left with `oarlock backup --stale`. " +
		"Only then stop all members together, including clients (" + n.listIDs(ids) + "), and restore a backup or start with empty directories" + facts
}

// describeStopped describes together the shards that have the same missing nodes and copies.
func (n *Node) describeStopped(stopped []recovery.Stopped) string {
	var cases []string
	shards := map[string][]int{}
	for _, s := range stopped {
		var holders []string
		for _, c := range s.Copies {
			holders = append(holders, c.Node)
		}
		text := fmt.Sprintf("(missing: %s; surviving copies: %s)", n.listIDs(s.Missing), n.listIDs(holders))
		if shards[text] == nil {
			cases = append(cases, text)
		}
		shards[text] = append(shards[text], s.Shard)
	}
	for i, text := range cases {
		cases[i] = base.WithSystemShard(shards[text], base.ShardList) + " " + text
	}
	return "no quorum for " + strings.Join(cases, ", ")
}

// listIDs is listNodes for UUIDs.
func (n *Node) listIDs(ids []string) string {
	if len(ids) == 0 {
		return "none known"
	}
	var labels []string
	for _, id := range ids {
		labels = append(labels, n.peers.Label(id))
	}
	return listNodes(labels)
}

// logLostCluster logs the advice on a node that has joined a cluster with stopped shards.
func (n *Node) logLostCluster(ctx context.Context) {
	if !syncx.Sleep(ctx, 2*peer.Proven) || !n.dir.State().New {
		return
	}
	if advice := n.stoppedShardAdvice(); advice != "" {
		n.rt.Log.Error(advice)
	}
}
