package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/wire"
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
// joined or left. The cluster makes these moves by itself, [Config.MaxMoves] shards at a time.
//
// The result also lists replicas that are lost or due to leave but cannot be replaced, either
// because no node can take them or because their shard has no quorum to admit a new replica. An
// empty plan means that every replica is where it should be, except for those on nodes that have
// been absent for less than [Config.ReplaceAfter].
//
// After the system shard changes owner, Plan blocks for some seconds, until the new owner knows
// which nodes are present. It can fail with [ErrNoQuorum] or [ErrClosed].
func (n *Node) Plan(ctx context.Context) ([]Move, error) {
	ctx, end, err := n.begin(ctx, true)
	if err != nil {
		return nil, fmt.Errorf("plan: %w", err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return nil, err
	}
	reply, _, err := cl.groups[0].ask(ctx, "plan", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Preview{Preview: &wire.Preview{}}})
	if err != nil {
		return nil, err
	}
	var moves []Move
	for _, m := range reply.GetMoves().GetMoves() {
		moves = append(moves, Move{Shard: int(m.GetShard()), From: m.GetFrom(), To: m.GetTo(), Why: m.GetWhy(), Busy: m.GetBusy()})
	}
	return moves, nil
}

// drainLook is how often Drain checks whether it has finished.
const drainLook = 200 * time.Millisecond

// Drain moves everything off this node: it hands over the node's shards gracefully and moves its
// replicas to other nodes. It returns nil when nothing is left. The node can then be closed
// permanently and its directory deleted. A drained node receives no replicas until it restarts, but
// otherwise remains fully usable.
//
// If ctx ends first, the error says what is blocking the drain, such as too few other nodes. The
// node keeps draining for two more minutes, during which Drain may be called again. After that it
// keeps its remaining replicas and can receive new ones. If ctx has no deadline, Drain waits
// indefinitely.
//
// The node logs the number of remaining replicas whenever it falls. [Node.Status] lists them, and
// [Node.Plan] shows the pending moves.
func (n *Node) Drain(ctx context.Context) error {
	ctx, end, err := n.begin(ctx, false)
	if err != nil {
		return fmt.Errorf("drain: %w", err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	told, err := n.net.drains.begin(n)
	if err != nil {
		return fmt.Errorf("drain: %w", err)
	}
	through := false
	defer func() { n.net.drains.end(n, through) }()
	for last := -1; ; {
		left := n.replicasLeft(cl)
		// Any earlier, the planner may not know of the drain and could still assign replicas to
		// this node.
		if len(left) == 0 && (n.c.NoReplicas || time.Since(told) > 2*planEvery) {
			through = true
			return nil
		}
		if len(left) != last {
			last = len(left)
			n.logAside(func() { n.log.Info("drains", "count", len(left)) })
		}
		if sleep(ctx, drainLook) {
			continue
		}
		if len(left) == 0 {
			return fmt.Errorf("drain: not everybody may have heard of it yet: %w", context.Cause(ctx))
		}
		return errors.Join(fmt.Errorf("drain: replicas of the shards %s are still here: %s", strings.Join(left, ", "), n.inTheWay(cl)), context.Cause(ctx))
	}
}

// drainGivenUp is how long a node keeps draining after the last Drain call has given up. Draining
// forever would be a trap: when the next node is drained or lost, there would be one node fewer to
// take its replicas.
const drainGivenUp = 2 * time.Minute

// drains is the state of this node's own drain.
type drains struct {
	mu      sync.Mutex // guards the fields below
	calls   int        // number of Drain calls that have begun
	ended   int        // number of calls that have returned
	through bool       // a call succeeded, so the node drains until it restarts
	told    time.Time  // when the drain was announced; zero if not draining
}

// begin registers a Drain call and returns when the drain was announced to the other nodes.
func (d *drains) begin(n *Node) (told time.Time, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.told.IsZero() {
		if err := n.net.gossip.Update(func(r *membership.Record) { r.Drains = true }); err != nil {
			return told, err
		}
		d.told = time.Now()
	}
	d.calls++
	return d.told, nil
}

// end records that a Drain call has either completed or given up.
func (d *drains) end(n *Node, through bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended++
	d.through = d.through || through
	calls := d.calls
	if d.through || d.ended < calls {
		return
	}
	n.life.tasks.spawn(func() { // The goroutine stops after the delay, or when the node ends.
		if !sleep(n.life.ctx, drainGivenUp) {
			return
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		// A node that is shutting down keeps draining, so that it receives no replicas.
		if d.calls == calls && n.net.gossip.Update(func(r *membership.Record) { r.Drains = r.Leaves }) == nil {
			d.told = time.Time{}
		}
	})
}

// replicasLeft returns the shards that have, or are assigned, a replica on this node.
func (n *Node) replicasLeft(cl *cluster) []string {
	var left []string
	for _, g := range cl.groups {
		if g.here() != nil || g.replicaOn(n.ID()) != 0 {
			left = append(left, fmt.Sprint(g.id))
		}
	}
	return left
}

// inTheWay explains why replicas have not moved off this node. Three other nodes are always enough,
// because a shard with more than three replicas gives some up when there are too few nodes.
func (n *Node) inTheWay(cl *cluster) string {
	format := n.commonFormat(cl)
	others := slices.DeleteFunc(n.net.gossip.Members(), func(m membership.Member) bool {
		return m.ID == n.ID() || m.Cluster != cl.plan.GetCluster() || !well(m) || m.NoReplicas || m.Drains || m.MaxVersion < format
	})
	// Report a lost quorum first, because another node would not help then.
	for _, g := range cl.groups {
		if l := g.here(); l != nil && g.replicaOn(n.ID()) != 0 {
			if why := n.minority(uint32(g.id), slices.Collect(maps.Values(l.voting()))); why != "" {
				return why
			}
		}
	}
	for _, g := range cl.groups {
		if g.replicaOn(n.ID()) == 0 {
			continue
		}
		able := 0
		for _, m := range others {
			// A node whose disk is nearly full keeps its replicas but gets no new ones.
			if !m.Low || g.replicaOn(m.ID) != 0 {
				able++
			}
		}
		if want := min(len(g.replicas()), 3); able < want {
			return fmt.Sprintf("shards have %d replicas and only %d other nodes could take them: start another", want, able)
		}
	}
	return "they are being moved"
}

// drainFirst drains an ephemeral node at the start of Shutdown. It leaves a third of the available
// time for the rest of the shutdown. It returns an error if replicas remain.
func (n *Node) drainFirst(ctx context.Context) error {
	d := 2 * n.c.DrainTimeout
	if end, ok := ctx.Deadline(); ok {
		d = time.Until(end) * 2 / 3
	}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	err := n.Drain(ctx)
	if err == nil || n.life.ctx.Err() != nil || len(n.replicasLeft(n.cluster.Load())) == 0 {
		return nil
	}
	n.logAside(func() { n.log.Warn("ends with replicas, of which others must be made", "err", err) })
	return fmt.Errorf("shut down with replicas, of which others must be made: %w", err)
}
