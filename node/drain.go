package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/cluster/planner"
)

// A Move is a change in the placement of a shard's replicas.
type Move struct {
	Shard int // 0 is the system shard
	// From and To are node UUIDs, with the preferred owner first. From is empty if the move is in
	// progress. To is empty if the move must wait for another node or for a quorum.
	From, To []string
	Why      string // human-readable reason
	Busy     bool   // the move is in progress
}

// Plan returns the replica moves that are in progress, and those that would follow if no node
// joined or left. The cluster makes these moves by itself, [Config.MaxMoves] shards at a time. Moves
// to a new node are listed at once, although they begin only after the node has been up for 30 s.
// Moves that would only rebalance replicas to a node that keeps crashing are not listed.
//
// The result also lists replicas that are lost or due to leave but cannot be replaced, either
// because no node can take them or because their shard has no quorum to admit a new replica. An
// empty plan means that every replica is where it should be, except for those on nodes that have
// been absent for less than [Config.ReplaceAfter].
//
// After the system shard changes owner, Plan blocks for some seconds, unless no shard lacks replicas and the
// new owner reaches all nodes that have or may get replicas. It can fail with [ErrNoQuorum] or [ErrClosed].
// A rollout that discards disks must wait for [Node.CheckStartup], and not only for an empty plan.
func (n *Node) Plan(ctx context.Context) ([]Move, error) { return n.plan(ctx, planner.Early) }

func (n *Node) plan(ctx context.Context, patience planner.Patience) ([]Move, error) {
	ctx, end, err := callctx.Begin(ctx, n.rt, true)
	if err != nil {
		return nil, fmt.Errorf("plan: %w", err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return nil, err
	}
	planned, err := planner.Fetch(ctx, cl.routers, patience)
	if err != nil {
		return nil, err
	}
	var moves []Move
	for _, m := range planned {
		moves = append(moves, Move{Shard: int(m.GetShard()), From: m.GetFrom(), To: m.GetTo(), Why: m.GetWhy(), Busy: m.GetBusy()})
	}
	return moves, nil
}

// Drain hands over the node's shards and its partitions of pools gracefully, and moves its replicas to
// other nodes. It returns nil when none of these is left. The node can then be shut down permanently and
// its directory deleted. It otherwise remains fully usable: its leaderships, locks and cron schedules
// stay until [Node.HandOver] or [Node.Shutdown].
//
// If too few nodes stay, a drain gives up copies: five replicas become three, and draining all nodes but
// one leaves one copy. Before a shard falls below [Config.Replicas], two more kinds of nodes count as
// staying: those whose drain has had no caller and no progress for 20 s, and undrained nodes with
// lasting disks that went down in the last two minutes, or less with a short [Config.ReplaceAfter].
//
// A drained node is a last resort. It receives only partitions that no other worker has room for, and
// replicas of stopping or lost nodes that no other node can take. Receiving a replica ends the drain,
// and so do a restart and [Node.Undrain].
//
// If ctx ends first, the error says what is blocking the drain, such as too few other nodes. The
// node keeps draining for two more minutes, during which Drain may be called again. After that it
// keeps its remaining replicas and can receive new ones. If ctx has no deadline, Drain waits
// indefinitely.
//
// The node logs the number of remaining replicas whenever it falls. [Node.Status] lists them, and
// [Node.Plan] shows the pending moves. [Status.Drain] says whether the drain is complete.
//
// [Config.DrainTimeout] does not limit Drain. That setting is the time for callbacks to finish.
func (n *Node) Drain(ctx context.Context) error {
	ctx, end, err := callctx.Begin(ctx, n.rt, false)
	if err != nil {
		return fmt.Errorf("drain: %w", err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	if err := cl.reconciler.Drain(ctx, n.runDrainChecks); err != nil || n.dir.State().Recovery.IsZero() {
		return err
	}
	_, err = cl.recovery.PassOn(ctx) // The node may have a spare copy of a stopped shard.
	return err
}

// AddDrainCheck makes [Node.Drain] also wait until check returns nil, unless remove was called. It
// is for packages that move their own work off a node that is [Member.Draining], as package pool
// does. Drain calls check repeatedly, so check must not block. Its error says what is left.
func (n *Node) AddDrainCheck(check func() error) (remove func()) {
	if check != nil {
		n.hooks.drainChecks.Store(&check, nil)
	}
	return func() { n.hooks.drainChecks.Delete(&check) }
}

func (n *Node) runDrainChecks() (err error) {
	for check := range n.hooks.drainChecks.Range {
		err = errors.Join(err, (*check.(*func() error))())
	}
	return err
}
