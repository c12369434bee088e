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
	settle      = 2 * time.Second  // a node is alive, and a shard owned, for so long before it moves
	retryMove   = 10 * time.Second // after the first hand-over that came to nothing

	lastRetryMove = 5 * time.Minute // after many
)

// balancer hands shards that this node owns to the node that the plan prefers. It moves nothing to a node that gossip has seen alive
// only for a moment.
type balancer struct {
	n     *Node
	since map[string]time.Duration // when a node was first seen alive, without a gap since
	room  map[string]time.Duration // when a node was first seen to have room for a shard, without a gap since
	gifts map[string]gift          // what this node handed to others a moment ago, and gossip may not show yet
	tries map[try]trial            // that failed
	under map[uint64]string        // shards that are being handed over, and to which node
	done  chan handed              // what became of that
	seen  string                   // the foreign nodes that were logged
}

// try is to hand a shard to a node.
type try struct {
	shard uint64
	node  string
}

// trial says when to try again.
type trial struct{ pause, next time.Duration }

// handed is a hand-over that has ended. It has worked if another node leads.
type handed struct {
	g      *group
	to     uint64
	worked bool
	busy   bool // it did not begin, and is soon tried again: a callback of a former ownership still runs there, or the shard waits for a place here
}

// gift is a number of shards, until when it counts.
type gift struct {
	shards int
	until  time.Duration
}

// loop looks at the owned shards again and again, until ctx ends. It hands over one at a time, but for those whose callbacks take long to end.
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

// handOver hands the shard to the replica to, if that can take it over, and waits for it for a while.
func (b *balancer) handOver(ctx context.Context, g *group, to uint64) {
	o := g.owned()
	if o == nil {
		return
	}
	if takes, busy := b.takes(ctx, o, to); !takes {
		b.ended(handed{g: g, to: to, busy: busy || b.n.owning.waits(g)}) // nobody works on a shard that waits for a place
		return
	}
	b.under[g.id] = g.nodeOf(to)
	b.n.life.tasks.spawn(func() { b.done <- handed{g: g, to: to, worked: o.handOver(ctx, to) == nil && !o.l.view().Self} }) // stops within the drain timeout, or soon after ctx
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

// ended notes what became of a hand-over. After a failure the next one waits twice as long as the time before, but not for a callback, which may return at any moment.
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
	b.tries[to] = trial{pause, b.n.env.Clock.Now() + pause} // meanwhile the next best is asked
	b.observe()                                             // it may have gone, and other shards here may prefer it, too
	b.n.aside().Debug("preferred replica cannot take the shard over", "shard", x.g.id, "replica", x.to)
}

// takes says whether the replica can take the shard over, and whether it should: an unsteady node, or one that crashes again and again, which its present process does not
// know, only if it is better than this one by more than the plan's order. If not, busy says that a callback there is why.
func (b *balancer) takes(ctx context.Context, o *ownership, to uint64) (takes, busy bool) {
	g := o.l.g
	reply, follows := o.asks(ctx, to)
	if !follows {
		return false, false
	}
	if runs, _ := b.n.owning.room(); reply.GetBusy() && runs && (g.nodeWanted(o.l.replica) || b.tries[try{g.id, g.nodeOf(to)}].pause == 0) { // else there may be no other
		return false, true
	}
	if m, _ := b.n.net.gossip.Member(g.nodeOf(to)); !reply.GetUnsteady() && !m.Shaky {
		return true, false
	}
	return !g.nodeWanted(o.l.replica) || b.n.mySeat(g).rank() != b.n.seatOf(g, g.nodeOf(to)).rank(), false
}

// follows says whether a replica keeps up: see asks.
func (o *ownership) follows(ctx context.Context, to uint64) bool {
	_, follows := o.asks(ctx, to)
	return follows
}

// asks a replica whether it keeps up: a fresh entry is committed, and the replica's node has read up to it. A stalled disk, a cut
// network and a lag all fail that, and gossip sees none of them. The reply also says how the node stands towards owning the shard.
func (o *ownership) asks(ctx context.Context, to uint64) (reply *wire.FollowReply, follows bool) {
	g := o.l.g
	ctx, cancel := context.WithTimeout(ctx, g.n.c.ElectionTimeout)
	defer cancel()
	if _, err := o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}}); err != nil {
		return nil, false
	}
	applied := o.l.machine.Load().Applied() // before the other is asked: what is written meanwhile is no lag
	node := g.nodeOf(to)
	if node == "" { // it was laid out before this process heard of layouts
		node = o.l.voting()[to]
	}
	reply = &wire.FollowReply{}
	err := g.n.ask(ctx, node, wire.MethodFollow, &wire.FollowRequest{Header: g.n.header(), Shard: uint32(g.id), Replica: to}, reply)
	return reply, err == nil && reply.GetOutcome() == wire.Outcome_DONE && reply.GetApplied() >= applied
}

// followHere reads up to what is committed in the shard, and says how far the replica is, if that is on this node: a new node may have a dead one's
// address. A node that leaves, that could not own the shard a moment ago, or whose disk stalls, refuses, so that it is not handed to it.
func (g *group) followHere(ctx context.Context, replica uint64) *wire.FollowReply {
	l := g.here()
	if l == nil || l.replica != replica || l.machine.Load() == nil || l.recess.stray() || l.g.n.disk.stalled.Load() || l.unable.shy(l.now()) ||
		g.n.disk.host.Read(ctx, g.id, g.n.c.ElectionTimeout/2) != nil {
		return &wire.FollowReply{Outcome: wire.Outcome_NOT_OWNER}
	}
	return &wire.FollowReply{Outcome: wire.Outcome_DONE, Applied: l.machine.Load().Applied(), Unsteady: g.n.owning.unsteady.is(l.now()), Busy: g.n.owning.runs(g)}
}

// warnForeign logs nodes of other clusters, once for each set of them.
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

// observe notes who is alive, and who has room, since when.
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

// note keeps in since those that are seen, from when they were seen first.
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

// gave notes that a shard was handed to the node.
func (b *balancer) gave(node string) {
	now := b.n.env.Clock.Now()
	x := b.gifts[node]
	if now >= x.until {
		x.shards = 0
	}
	b.gifts[node] = gift{shards: x.shards + 1, until: now + settle}
}

// coming is the number of shards that are being handed to the node, or were a moment ago.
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

// move is the replica that should own the shard instead of this node, 0 if it should stay.
func (b *balancer) move(g *group) uint64 {
	o := g.owned()
	now := b.n.env.Clock.Now()
	if o == nil || now-o.since < settle || b.under[g.id] != "" || b.n.owning.lingers(g) { // another callback would begin beside one that ends
		return 0
	}
	return g.replicaOn(b.place(g, now))
}

// place is the node that should own the shard, among those that have been alive for a while.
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
		wanted := g.nodeWanted(g.here().replica) // else any other will do
		others := slices.DeleteFunc(seats, func(s seat) bool { return s.node == b.n.ID() || wanted && s.rank() < mine })
		return choose(others, "")
	}
	best := choose(seats, b.n.ID())
	if best == b.n.ID() {
		return ""
	}
	return best
}

// successor is the replica to hand a shard to when this node leaves, 0 if none seems alive. One on a node that leaves, too, is the last choice.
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
