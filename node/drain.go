package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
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
// After the system shard changes owner, Plan blocks for some seconds, until the new owner knows
// which nodes are present. It can fail with [ErrNoQuorum] or [ErrClosed].
func (n *Node) Plan(ctx context.Context) ([]Move, error) {
	ctx, end, err := callctx.Begin(ctx, n.rt, true)
	if err != nil {
		return nil, fmt.Errorf("plan: %w", err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return nil, err
	}
	planned, err := planner.Fetch(ctx, cl.routers)
	if err != nil {
		return nil, err
	}
	var moves []Move
	for _, m := range planned {
		moves = append(moves, Move{Shard: int(m.GetShard()), From: m.GetFrom(), To: m.GetTo(), Why: m.GetWhy(), Busy: m.GetBusy()})
	}
	return moves, nil
}

// Drain moves everything off this node: it hands over the node's shards and its partitions of
// pools gracefully, and moves its replicas to other nodes. It returns nil when nothing is left. The
// node can then be closed permanently and its directory deleted. It otherwise remains fully usable.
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

// replacementWait is how long an ephemeral node waits for a new node while no other node stays.
const replacementWait = 3 * time.Second

// Reasons to end the drain of an ephemeral node early.
var (
	errNoNodeStays = errors.New("no other node stays")
	errReplaced    = errors.New("all replicas were replaced")
)

// drainBeforeShutdown drains an ephemeral node. It returns an error if replicas remain.
func (n *Node) drainBeforeShutdown(ctx context.Context, deadline time.Time) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	ctx, end := context.WithCancelCause(ctx)
	watcher.Go(func() { end(n.watchDrain(ctx)) }) // Stops when ctx ends.
	err := n.Drain(ctx)
	if errors.Is(err, errReplaced) {
		return nil
	}
	if err == nil || n.rt.Ctx.Err() != nil {
		return nil
	}
	if cl := n.cluster.Load(); cl != nil && len(cl.reconciler.ReplicasLeft()) == 0 {
		return nil
	}
	n.rt.Log.Warn("stopping with replicas that must be re-replicated", "err", err)
	return fmt.Errorf("shut down with replicas that must be re-replicated: %w", err)
}

// watchDrain returns once there is no reason to continue the drain of an ephemeral node. That node need
// not delete the replicas that their shards have removed.
func (n *Node) watchDrain(ctx context.Context) error {
	for wait := replacementWait; syncx.Sleep(ctx, wait); wait = planner.Interval {
		if cl := n.cluster.Load(); cl != nil && n.replaced(ctx, cl) && n.runDrainChecks() == nil {
			return errReplaced
		}
		if n.departure.LastToStop(ctx) {
			return errNoNodeStays
		}
	}
	return nil
}

// replaced reports whether no shard needs this node's directory. The replica of a stopped shard cannot
// be replaced, so a copy on another node has to do.
func (n *Node) replaced(ctx context.Context, cl *cluster) bool {
	var passedOn []int
	if len(cl.recovery.Guess()) > 0 {
		passedOn, _ = cl.recovery.PassOn(ctx) // passOnLastCopies reports errors.
	}
	return n.departure.Replaced(ctx, cl.routersExcept(passedOn))
}

// passOnLastCopies is the last chance for the data of stopped shards on an ephemeral node.
func (n *Node) passOnLastCopies(ctx context.Context) error {
	cl := n.cluster.Load()
	if cl == nil || len(cl.reconciler.ReplicasLeft()) == 0 && n.dir.State().Recovery.IsZero() {
		return nil
	}
	_, err := cl.recovery.PassOn(ctx)
	return err
}
