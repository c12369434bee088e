package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/cluster/planner"
)

// Time limits of the /startupz probe.
const (
	// The time limit for an answer. A probe that gives up earlier gets no reason.
	startupProbeTimeout = 10 * time.Second
	// For this long, every shard must have an owner. After that, a shard without quorum must not
	// keep this node from serving the others.
	startupOwnersPeriod = 5 * time.Minute
	// For this long, or twice Config.ReplaceAfter if that is longer, all replicas must be in place.
	startupReplicationPeriod = time.Hour
	// By this time the node knows which nodes its peers consider absent.
	startupGossipDelay = 15 * time.Second
)

// CheckStartup returns nil once this node lets a rollout restart the next node, and otherwise the
// reason. It is the /startupz probe of [Node.Handler], and blocks for up to 10 s.
func (n *Node) CheckStartup(ctx context.Context) error {
	ctx, end, err := callctx.Begin(ctx, n.rt, false)
	if err != nil {
		return err
	}
	defer end()
	ctx, cancel := context.WithTimeout(ctx, startupProbeTimeout)
	defer cancel()
	if err := n.checkJoined(ctx); err != nil {
		n.net.fitness.Work.NoteUnready()
		return err
	}
	return n.net.fitness.Work.CheckGate(ctx, work.Startup)
}

// answerStartup answers bridge.StartupTopic. The check outlives a slow answer, because a node with many
// shards might otherwise never complete it.
func (n *Node) answerStartup(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	checked := make(chan bridge.Startup, 1)
	n.start(func(ctx context.Context) { checked <- n.previewStartup(ctx) })
	select {
	case s := <-checked:
		return json.Marshal(s)
	case <-time.After(bridge.StartupPatience):
		return json.Marshal(bridge.Startup{Reason: "it has not confirmed yet that it has caught up"})
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// previewStartup is CheckStartup for an onlooker, such as a dashboard, whose question must pass no probe.
func (n *Node) previewStartup(ctx context.Context) bridge.Startup {
	ctx, cancel := context.WithTimeout(ctx, startupProbeTimeout)
	defer cancel()
	// Each question would otherwise make every node call every shard. The asker learns of later faults from
	// Health and Plan.
	if !n.hasJoined.Load() {
		if err := n.checkJoined(ctx); err != nil {
			return bridge.Startup{Reason: err.Error()}
		}
		n.hasJoined.Store(true)
	}
	if err := cmp.Or(n.net.fitness.Work.PreviewGate(ctx), n.net.fitness.Work.CheckBlame()); err != nil {
		return bridge.Startup{Reason: err.Error(), AwaitsWork: true}
	}
	return bridge.Startup{}
}

// checkJoined is the part of CheckStartup that does not depend on the user's work.
func (n *Node) checkJoined(ctx context.Context) (err error) {
	preserved := n.preservedShards(ctx)
	if n.peers.Age() < startupOwnersPeriod && len(preserved) == 0 {
		err = n.awaitAllShards(ctx)
	} else {
		err = n.reachesAnyOwner(ctx)
	}
	if err != nil {
		return err
	}
	return n.checkReplicated(ctx, preserved)
}

// preservedShards returns the stopped shards that need not keep a new node from serving the other shards,
// because a rollout cannot destroy their last copies.
func (n *Node) preservedShards(ctx context.Context) []int {
	cl := n.cluster.Load()
	if cl == nil || !n.startedEmpty() {
		return nil
	}
	return cl.recovery.Preserved(ctx)
}

// startedEmpty reports whether the node may be part of a rollout that gives each node a new disk.
func (n *Node) startedEmpty() bool {
	return !n.cfg.NoReplicas && (n.cfg.Ephemeral || n.dir.State().New)
}

// awaitAllShards waits until every shard has an owner, and the running voters follow their owners.
func (n *Node) awaitAllShards(ctx context.Context) error {
	if err := n.Ready(ctx); err != nil || n.cfg.NoReplicas {
		return err
	}
	return n.departure.AwaitFollowers(ctx, n.cluster.Load().routers)
}

// reachesAnyOwner returns nil if the owner of any shard answers. Otherwise this node may be
// partitioned.
func (n *Node) reachesAnyOwner(ctx context.Context) error {
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	answers := make(chan error, len(cl.parts))
	for _, g := range cl.parts {
		wg.Go(func() { // Stops when any shard has answered or ctx ends.
			_, _, err := g.router.Owner(ctx)
			answers <- err
		})
	}
	for range cl.parts {
		err = <-answers
		if err == nil {
			return nil
		}
	}
	return err
}

// checkReplicated returns nil once all replicas have been in place at some time since this node
// started with an empty directory. Otherwise a rollout that gives each node a new disk would stop
// the next node while this one is still empty, and a majority of the old disks would be lost. An
// ephemeral node repeats the check on every call.
func (n *Node) checkReplicated(ctx context.Context, preserved []int) error {
	if !n.startedEmpty() {
		return nil
	}
	if n.peers.Age() > n.replicationPeriod() {
		return n.dir.MarkReplicated()
	}
	if n.peers.Age() < startupGossipDelay {
		return errors.New("the node has only just started with an empty directory")
	}
	for _, g := range n.cluster.Load().parts {
		for _, r := range g.local.Replicas() {
			if !n.peers.Alive(r.GetNode()) && !slices.Contains(preserved, int(g.local.ID)) {
				return fmt.Errorf("shard %d: the replica on absent node %s has not been re-replicated yet", g.local.ID, r.GetNode())
			}
		}
	}
	moves, err := n.plan(ctx, planner.Informed)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(moves, func(m Move) bool { return !slices.Contains(preserved, m.Shard) }) {
		return errors.New("replicas are being moved")
	}
	if err := n.checkNewcomer(ctx); err != nil {
		return err
	}
	return n.dir.MarkReplicated()
}

// checkNewcomer keeps an ephemeral node that has joined a cluster from being ready until an old node
// may stop, because a rollout stops an old node as soon as a new one is ready. The check ends once it
// has passed. It also has a time limit, so that a lasting fault does not keep new nodes from serving.
func (n *Node) checkNewcomer(ctx context.Context) error {
	isNew := n.cfg.Ephemeral && !n.cfg.NoReplicas && n.dir.State().New
	if !isNew || n.peers.Age() > n.replicationPeriod() {
		return nil
	}
	ctx, end, err := callctx.Begin(ctx, n.rt, false)
	if err != nil {
		return err
	}
	defer end()
	if err := n.departure.CheckNewcomer(ctx, n.cluster.Load().routersExcept(n.preservedShards(ctx))); err != nil {
		return err
	}
	return n.dir.MarkReplicated()
}

func (n *Node) replicationPeriod() time.Duration {
	return max(startupReplicationPeriod, 2*n.cfg.ReplaceAfter)
}
