package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	balanceTick = 500 * time.Millisecond
	// A shard moves only after its target has been alive, and the shard owned, for this long.
	settle    = 2 * time.Second
	retryMove = 10 * time.Second // backoff after the first failed handover

	lastRetryMove = 5 * time.Minute // longest backoff after failed handovers
)

// balancer hands the shards that this node owns over to the nodes that the layout prefers. It moves
// no shard to a node that gossip has only just seen alive.
type balancer struct {
	n     *Node
	since map[string]time.Duration // since when each node has been continuously alive
	room  map[string]time.Duration // since when each node has continuously had a free slot
	gifts map[string]gift          // recent handovers by target, which gossip may not show yet
	tries map[try]trial            // backoff of failed handovers
	under map[uint64]string        // target node of each handover in progress, by shard
	done  chan handed              // results of handovers
	seen  string                   // the foreign nodes that were last logged
}

// try identifies the handover of one shard to one node.
type try struct {
	shard uint64
	node  string
}

// trial is the backoff of a failed handover: the current delay and the time of the next attempt.
type trial struct{ pause, next time.Duration }

// handed is the result of a handover. The handover succeeded if another node now leads.
type handed struct {
	g      *group
	to     uint64
	worked bool
	// The handover did not start and is retried soon. Either a callback of an earlier ownership
	// still runs on the target, or the shard is waiting for a slot on this node.
	busy bool
}

// gift counts the shards that were recently handed to a node, and says until when they count.
type gift struct {
	shards int
	until  time.Duration
}

// loop periodically rebalances the owned shards until ctx ends. It hands over one shard at a time,
// but moves on if a shard's callbacks are slow to return.
func (b *balancer) loop(ctx context.Context) {
	t := time.NewTicker(balanceTick)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case x := <-b.done:
			b.ended(x)
		case <-ctx.Done():
			return
		}
		b.n.gossipRuns()
		b.observe()
		b.warnForeign()
		b.n.updateWireFormat(b.n.cluster.Load())
		for _, g := range b.n.cluster.Load().groups {
			b.n.raise(ctx, g)
			if to := b.move(g); to != 0 && ctx.Err() == nil {
				b.handOver(ctx, g, to)
			}
		}
	}
}

// handOver hands the shard over to the given replica if that replica can take it, and waits briefly
// for the result.
func (b *balancer) handOver(ctx context.Context, g *group, to uint64) {
	o := g.owned()
	if o == nil {
		return
	}
	if takes, busy := b.takes(ctx, o, to); !takes {
		// Retry soon if the shard is waiting for a slot, because nothing works on it meanwhile.
		b.ended(handed{g: g, to: to, busy: busy || b.n.owning.waits(g)})
		return
	}
	b.under[g.id] = g.nodeOf(to)
	// Stops within the drain timeout or soon after ctx ends.
	b.n.life.tasks.spawn(func() { b.done <- handed{g: g, to: to, worked: o.handOver(ctx, to) == nil && !o.l.view().Self} })
	t := time.NewTimer(settle)
	defer t.Stop()
	for b.under[g.id] != "" {
		select {
		case x := <-b.done:
			b.ended(x)
		case <-t.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// ended records the result of a handover. Each failure doubles the backoff, unless the obstacle is
// a callback, which may return at any moment.
func (b *balancer) ended(x handed) {
	delete(b.under, x.g.id)
	to := try{x.g.id, x.g.nodeOf(x.to)}
	if x.worked {
		delete(b.tries, to)
		b.gave(to.node)
		return
	}
	pause := retryMove
	if !x.busy {
		pause = min(max(2*b.tries[to].pause, retryMove), lastRetryMove)
	}
	b.tries[to] = trial{pause, b.n.env.Clock.Now() + pause} // Meanwhile the next best replica is tried.
	b.observe()                                             // The node may be gone, and other shards may prefer it too.
	b.n.aside().Debug("preferred replica cannot take the shard over", "shard", x.g.id, "replica", x.to)
}

// takes reports whether the replica can and should take over the shard. A node that is flapping or
// crash-looping should do so only if it is better than this node by more than its position in the
// layout. Crash loops are read from gossip, because the node's current process does not know of
// them.
//
// If the answer is no, busy reports whether the reason is a callback still running on the target.
func (b *balancer) takes(ctx context.Context, o *ownership, to uint64) (takes, busy bool) {
	g := o.l.g
	reply, follows := o.asks(ctx, to)
	if !follows {
		return false, false
	}
	// If this replica is leaving the layout, defer to the callback only once, because there may be
	// no other target.
	if runs, _ := b.n.owning.room(); reply.GetBusy() && runs && (g.nodeWanted(o.l.replica) || b.tries[try{g.id, g.nodeOf(to)}].pause == 0) {
		return false, true
	}
	if m, _ := b.n.net.gossip.Member(g.nodeOf(to)); !reply.GetUnsteady() && !m.Shaky {
		return true, false
	}
	return !g.nodeWanted(o.l.replica) || b.n.mySeat(g).rank() != b.n.seatOf(g, g.nodeOf(to)).rank(), false
}

// follows reports whether a replica keeps up with the Raft log.
func (o *ownership) follows(ctx context.Context, to uint64) bool {
	_, follows := o.asks(ctx, to)
	return follows
}

// asks checks whether a replica keeps up: it commits a fresh entry and asks whether the replica has
// applied it. A stalled disk, a partition and replication lag all fail this check, and gossip
// detects none of them. The reply also says whether the node is fit to own the shard.
func (o *ownership) asks(ctx context.Context, to uint64) (reply *wire.FollowReply, follows bool) {
	g := o.l.g
	ctx, cancel := context.WithTimeout(ctx, g.n.c.ElectionTimeout)
	defer cancel()
	if _, err := o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}}); err != nil {
		return nil, false
	}
	// Read the index before asking, so that later writes do not count as lag.
	applied := o.l.machine.Load().Applied()
	node := g.nodeOf(to)
	if node == "" { // The replica is from a layout older than any that this process has seen.
		node = o.l.voting()[to]
	}
	reply = &wire.FollowReply{}
	err := g.n.ask(ctx, node, wire.MethodFollow, &wire.FollowRequest{Header: g.n.header(), Shard: uint32(g.id), Replica: to}, reply)
	return reply, err == nil && reply.GetOutcome() == wire.Outcome_DONE && reply.GetApplied() >= applied
}

// followHere serves a check of whether the local replica keeps up. It waits until everything
// committed is applied and returns the applied index. It verifies the replica ID, because a new
// node may have a dead node's address.
//
// A node refuses if it is leaving, recently failed to own the shard, or has a stalled disk, so that
// the shard is not handed to it.
func (g *group) followHere(ctx context.Context, replica uint64) *wire.FollowReply {
	l := g.here()
	if l == nil || l.replica != replica || l.machine.Load() == nil || l.recess.stray() || l.g.n.disk.stalled.Load() || l.unable.shy(l.now()) ||
		g.n.disk.host.Read(ctx, g.id, g.n.c.ElectionTimeout/2) != nil {
		return &wire.FollowReply{Outcome: wire.Outcome_NOT_OWNER}
	}
	return &wire.FollowReply{Outcome: wire.Outcome_DONE, Applied: l.machine.Load().Applied(), Unsteady: g.n.owning.unsteady.is(l.now()), Busy: g.n.owning.runs(g)}
}

// warnForeign logs the nodes of other clusters that gossip sees, once for each distinct set.
func (b *balancer) warnForeign() {
	foreign := b.n.foreign()
	seen := strings.Join(foreign, ", ")
	if seen != b.seen && seen != "" {
		b.n.logAside(func() {
			b.n.log.Error("nodes of another cluster are among the gossip: check Config.Join", "peers", foreign, "err", ErrForeignCluster)
		})
	}
	b.seen = seen
}

// observe records since when each node has been alive and since when it has had a free slot.
func (b *balancer) observe() {
	now := b.n.env.Clock.Now()
	alive, room := map[string]bool{}, map[string]bool{}
	for _, m := range b.n.net.gossip.Members() {
		alive[m.ID] = well(m)
		room[m.ID] = alive[m.ID] && m.Runs && m.Room != 0
	}
	note(b.since, alive, now)
	note(b.room, room, now)
}

// note updates since so that it holds exactly the nodes that are seen, each with the time when it
// was first seen.
func note(since map[string]time.Duration, seen map[string]bool, now time.Duration) {
	for id, yes := range seen {
		if _, ok := since[id]; yes && !ok {
			since[id] = now
		}
	}
	for id := range since {
		if !seen[id] {
			delete(since, id)
		}
	}
}

// gave records that a shard was handed over to the node.
func (b *balancer) gave(node string) {
	now := b.n.env.Clock.Now()
	x := b.gifts[node]
	if now >= x.until {
		x.shards = 0
	}
	b.gifts[node] = gift{shards: x.shards + 1, until: now + settle}
}

// coming returns the number of shards that are being handed over to the node or just were.
func (b *balancer) coming(node string, now time.Duration) int {
	shards := 0
	if x := b.gifts[node]; now < x.until {
		shards = x.shards
	}
	for _, to := range b.under {
		if to == node {
			shards++
		}
	}
	return shards
}

// move returns the replica that should own the shard instead of this node, or 0 if the shard should
// stay.
func (b *balancer) move(g *group) uint64 {
	o := g.owned()
	now := b.n.env.Clock.Now()
	// While an old callback is finishing, a move would start a second callback alongside it.
	if o == nil || now-o.since < settle || b.under[g.id] != "" || b.n.owning.lingers(g) {
		return 0
	}
	return g.replicaOn(b.place(g, now))
}

// place returns the node that should own the shard, among those that have been alive for a while.
// It returns "" if the shard should stay.
func (b *balancer) place(g *group, now time.Duration) string {
	var seats []seat
	for _, r := range g.here().voters() {
		id := r.GetNode()
		since, alive := b.since[id]
		if id == b.n.ID() {
			seats = append(seats, b.n.mySeat(g))
		} else if alive && now-since >= settle && now >= b.tries[try{g.id, id}].next {
			s := b.n.seatOf(g, id)
			if s.room > 0 {
				s.room = max(s.room-b.coming(id, now), 0)
			}
			if since, ok := b.room[id]; !ok || now-since < settle {
				s.room = 0
			}
			seats = append(seats, s)
		}
	}
	if b.n.owning.unsteady.repeats(now) {
		mine := b.n.mySeat(g).rank()
		// If this replica is leaving the layout, any other will do.
		wanted := g.nodeWanted(g.here().replica)
		others := slices.DeleteFunc(seats, func(s seat) bool { return s.node == b.n.ID() || wanted && s.rank() < mine })
		return choose(others, "")
	}
	best := choose(seats, b.n.ID())
	if best == b.n.ID() {
		return ""
	}
	return best
}

// successor returns the replica that should take over a shard when this node leaves, or 0 if none
// appears to be alive. A replica on a node that is also leaving is the last choice.
func (n *Node) successor(g *group) uint64 {
	var seats, leaving []seat
	for _, r := range g.here().voters() {
		switch id := r.GetNode(); {
		case id == n.ID():
		case n.stays(id):
			seats = append(seats, n.seatOf(g, id))
		case n.alive(id):
			leaving = append(leaving, n.seatOf(g, id))
		}
	}
	if len(seats) == 0 {
		seats = leaving
	}
	return g.replicaOn(choose(seats, ""))
}

func newBalancer(n *Node) *balancer {
	return &balancer{
		n: n, since: map[string]time.Duration{}, room: map[string]time.Duration{}, gifts: map[string]gift{},
		tries: map[try]trial{}, under: map[uint64]string{}, done: make(chan handed, maxShards+1),
	}
}
