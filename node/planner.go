package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/place"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	planEvery = time.Second
	// The planning interval while replicas are moving, since only a few may move at a time.
	planSoon = 200 * time.Millisecond
	proven   = 5 * time.Second // A node must be alive this long before it gets replicas that are missing.
	// A node must be alive this long before it gets replicas that other nodes could keep.
	seasoned = 30 * time.Second
	// A node must be alive this long, or half of Config.ReplaceAfter if that is shorter, before it
	// gets a replica next to a shard's only one, and before its earlier absence is forgotten.
	steady = 2 * time.Minute

	// The longest time that a new replica gets to catch up. Config.ReplaceAfter, which is the
	// shortest, may be just as long.
	mostPatience = 30 * 24 * time.Hour
)

// planner decides where the replicas of all shards belong. It runs on the owner of the system
// shard, and its writes are fenced by that ownership.
type planner struct {
	o *ownership

	turn    chan struct{}            // semaphore held during a survey; guards the fields below
	since   map[string]time.Duration // since when each node has been continuously alive
	absent  map[string]absence       // absences of nodes with replicas, as this planner saw them
	settled map[int]uint64           // by shard, the layout generation that its membership matches
	changes map[int]*underWay        // by shard, the last layout seen
	// By shard, the nodes on which a new replica did not catch up in time, and until when that
	// counts.
	slow   map[int]map[string]time.Duration
	silent map[int]int // by shard, consecutive surveys in which no owner answered
}

// absence records since when a node has been away, and how long it was away shortly before.
type absence struct{ since, before time.Duration }

func (p *planner) init(o *ownership) {
	p.o, p.turn, p.since, p.settled, p.changes = o, make(chan struct{}, 1), map[string]time.Duration{}, map[int]uint64{}, map[int]*underWay{}
	p.slow, p.absent, p.silent = map[int]map[string]time.Duration{}, map[string]absence{}, map[int]int{}
}

// loop plans periodically until ctx ends. It returns at once unless the owned shard is the system
// shard.
func (p *planner) loop(ctx context.Context) {
	if p.o.l.g.id != 0 {
		return
	}
	t := time.NewTimer(planEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		// Querying a shard without an owner takes a whole attempt timeout, and time must remain for
		// the writes.
		actx, cancel := context.WithTimeout(ctx, max(p.o.l.g.n.c.RequestTimeout, 4*p.o.l.g.n.attemptTime()))
		moving, err := p.plan(actx)
		if err != nil && ctx.Err() == nil {
			p.o.l.g.n.aside().Debug("cannot plan", "err", err)
		}
		cancel()
		if moving {
			t.Reset(planSoon)
		} else {
			t.Reset(planEvery)
		}
	}
}

// plan surveys the cluster once and writes the layouts that should change. It reports whether any
// replica is moving.
func (p *planner) plan(ctx context.Context) (moving bool, err error) {
	in, m, said, err := p.look(ctx)
	if err != nil {
		return false, err
	}
	for _, s := range in.Shards {
		moving = moving || s.Busy && !s.Stuck
	}
	in.Moves = p.o.l.g.n.c.MaxMoves
	for _, move := range letGo(place.Next(in), in.Shards, m.layouts, said) {
		if err := p.write(ctx, move, m, said[move.Shard]); err != nil {
			return false, err
		}
		moving = true
	}
	return moving, nil
}

// look surveys the cluster. It returns the input for placement, the shard map, and each shard
// owner's report, which is nil if no owner answered.
func (p *planner) look(ctx context.Context) (in place.Input, m *shardMap, said []*wire.Identity, err error) {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return in, nil, nil, context.Cause(ctx)
	}
	n := p.o.l.g.n
	if m, err = n.readMap(ctx); err != nil {
		return in, nil, nil, err
	}
	in.Replicas = int(n.cluster.Load().plan.GetReplicas())
	said = p.askUnsettled(ctx, m)
	for s, set := range m.layouts {
		shard := place.Shard{Busy: p.settled[s] != set.GetGeneration() || len(set.GetLeaving()) > 0}
		for _, r := range set.GetReplicas() {
			shard.Nodes = append(shard.Nodes, r.GetNode())
		}
		p.noteProgress(s, set.GetGeneration(), said[s], &shard)
		in.Shards = append(in.Shards, shard)
	}
	if in.Nodes, err = p.nodes(ctx, m, in.Shards); err != nil {
		return in, nil, nil, err
	}
	gone := maps.Clone(m.removed)
	for _, x := range in.Nodes {
		gone[x.ID] = gone[x.ID] || x.State == place.Gone
	}
	// A change that waits for a node that is gone, or that an operator removed, would never finish.
	for i := range in.Shards {
		if s := &in.Shards[i]; s.Busy && slices.ContainsFunc(s.Nodes, func(id string) bool { return gone[id] }) {
			// A shard without an owner cannot be changed, but it must not block other shards.
			s.Busy, s.Stuck = said[i] == nil, true
		}
	}
	return in, m, said, nil
}

// patientLook is the number of surveys after which a shard without an owner gets the full timeout
// again. That is about once a minute, for the sake of owners that answer slowly.
const patientLook = 60

// askUnsettled queries the owners of the shards whose membership is not known to match their
// layout. It returns their reports by shard, with nil where no owner answered.
//
// The queries run concurrently, so a shard without an owner delays no other. A shard that did not
// answer last time gets a shorter timeout, because callers of Plan queue behind this survey and
// wait for only one attempt timeout.
func (p *planner) askUnsettled(ctx context.Context, m *shardMap) []*wire.Identity {
	var asked sync.WaitGroup
	said := make([]*wire.Identity, len(m.layouts))
	for s, set := range m.layouts {
		if p.settled[s] == set.GetGeneration() {
			said[s] = &wire.Identity{LaidOut: set.GetGeneration()}
			continue
		}
		limit := p.o.l.g.n.attemptTime()
		if p.silent[s]%patientLook != 0 {
			limit /= 6
		}
		asked.Go(func() { // Stops when answered, after the timeout, or when ctx ends.
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			if id, err := p.o.l.g.n.group(s).identify(ctx, 0); err == nil {
				said[s] = id
			}
		})
	}
	asked.Wait()
	for s, id := range said {
		p.settled[s] = max(p.settled[s], id.GetLaidOut())
		if p.silent[s]++; id != nil {
			p.silent[s] = 0
		}
	}
	return said
}

// known returns the nodes that have replicas or that gossip sees, as gossip and the shard map
// describe them, and the set of those that are alive. A node that only votes may be included just
// until other replicas can vote.
func (p *planner) known(m *shardMap, used, votes map[string]bool) (all map[string]place.Node, alive map[string]bool) {
	n := p.o.l.g.n
	all, alive = map[string]place.Node{}, map[string]bool{}
	for id := range used {
		all[id] = place.Node{ID: id, Weight: 1, State: place.Away}
	}
	cl := n.cluster.Load()
	// The version that the shards are at or will soon be raised to.
	format := max(p.o.l.machine.Load().Version(), n.commonFormat(cl))
	for _, x := range n.net.gossip.Members() {
		unfit := x.NoReplicas || !used[x.ID] && x.MaxVersion < format
		if x.Cluster != cl.plan.GetCluster() || unfit && !used[x.ID] && !votes[x.ID] {
			continue
		}
		alive[x.ID] = x.State <= membership.Suspect && !x.Stalled // A stalled node counts as away.
		state := place.Away
		switch {
		case m.removed[x.ID] && alive[x.ID]:
			state = place.Leaving // Until it stops, the node helps to move its replicas.
		case x.Drains && (x.State == membership.Left || x.Stalled): // The node has left permanently.
			state = place.Gone
		case x.Drains || unfit:
			state = place.Leaving
		}
		all[x.ID] = place.Node{ID: x.ID, Zone: x.Zone, Weight: max(int(x.Weight), 1), State: state, New: x.Shaky, NoRoom: x.Low}
	}
	for id, x := range all {
		if m.removed[id] && !alive[id] {
			x.State = place.Gone
			all[id] = x
		}
	}
	return all, alive
}

// nodes returns the nodes that have or may get replicas, with their states. It also maintains the
// shard map's records of absent nodes.
func (p *planner) nodes(ctx context.Context, m *shardMap, shards []place.Shard) ([]place.Node, error) {
	n := p.o.l.g.n
	used, votes := map[string]bool{}, map[string]bool{}
	for _, s := range shards {
		for _, id := range s.Nodes {
			used[id] = true
		}
		for _, id := range s.Voters {
			votes[id] = true
		}
	}
	all, alive := p.known(m, used, votes)
	now, young := n.env.Clock.Now(), p.young(shards)
	note(p.since, alive, now)
	maps.DeleteFunc(p.absent, func(id string, _ absence) bool { return !used[id] })
	for id, x := range all {
		since, seen := p.since[id]
		x.Brief = seen || !m.away[id] || m.brief[id]
		var err error
		if gone, ok := p.absent[id]; used[id] && seen && ok {
			err = p.returned(ctx, id, gone.before+since-gone.since)
		} else if used[id] && !seen && !ok {
			p.absent[id] = absence{now, m.before[id]}
		}
		if err != nil {
			return nil, err
		}
		switch {
		case seen && now-since >= proven:
			if x.State == place.Away {
				x.State, x.New = place.Usable, x.New || now-since < seasoned || p.age(id) < young
			}
			if m.away[id] {
				err = p.forget(ctx, id)
			}
		case !used[id] && !seen: // The node is gone.
			delete(all, id)
			continue
		case seen || x.State == place.Gone:
		case !m.away[id]:
			x.State, err = place.Away, p.miss(ctx, id, m.before[id])
		case m.waited[id]:
			x.State = place.Away
		default:
			x.State = place.Gone
		}
		if err != nil {
			return nil, err
		}
		all[id] = x
	}
	for id := range m.away {
		if !used[id] { // All of the node's replicas have been replaced.
			if err := p.forget(ctx, id); err != nil {
				return nil, err
			}
		}
	}
	return slices.Collect(maps.Values(all)), nil
}

// young returns how long a node counts as new. The period is longer while some shard has a single
// voter, because two new replicas next to it form a majority, and the shard loses quorum if they
// fail. Many doomed processes, such as those that fail their liveness probe, survive for a minute.
func (p *planner) young(shards []place.Shard) time.Duration {
	n := p.o.l.g.n
	lone := func(s place.Shard) bool { return len(s.Nodes) == 1 || len(s.Voters) == 1 }
	if n.cluster.Load().plan.GetReplicas() <= 1 || !slices.ContainsFunc(shards, lone) {
		return seasoned
	}
	return max(seasoned, min(steady, n.c.ReplaceAfter/2))
}

// age returns how long this node has known the current process of the given node. That may be
// longer than the planner has been running.
func (p *planner) age(id string) time.Duration {
	n := p.o.l.g.n
	if id == n.ID() {
		return n.age()
	}
	return n.net.gossip.Age(id)
}

// records returns a view of the system shard whose writes are fenced by the planner's ownership.
func (p *planner) records() *Shard { return p.o.l.g.n.system().Guarded(Ownership{p.o}) }

// miss records that a node with replicas is away from now on.
//
// A recent earlier absence is deducted from the time that the planner waits for the node. Otherwise
// a crash-looping process would keep its replicas forever, although they are available only for
// seconds. The node always gets enough time for a restart, and no more than that if it is
// ephemeral.
func (p *planner) miss(ctx context.Context, id string, before time.Duration) error {
	n := p.o.l.g.n
	wait := min(seasoned, n.c.ReplaceAfter)
	if m, _ := n.net.gossip.Member(id); !m.Ephemeral {
		wait = max(wait, n.c.ReplaceAfter-before)
	}
	_, err := p.records().Txn(ctx, Txn{Then: []Op{
		PutOp(awayPrefix+id, []byte(before.String()), nil), PutOp(briefPrefix+id, nil, &PutOptions{TTL: seasoned}),
		PutOp(waitPrefix+id, nil, &PutOptions{TTL: wait}),
	}})
	return err
}

// returned records that a node is back and how long it was away. The record is written at once,
// because that node may soon become the planner.
func (p *planner) returned(ctx context.Context, id string, away time.Duration) error {
	_, err := p.records().Put(ctx, backPrefix+id, []byte(away.String()), &PutOptions{TTL: min(steady, p.o.l.g.n.c.ReplaceAfter/2)})
	if err == nil {
		delete(p.absent, id)
	}
	return err
}

// forget deletes the records that mark a node as away.
func (p *planner) forget(ctx context.Context, id string) error {
	_, err := p.records().Txn(ctx, Txn{Then: []Op{DeleteOp(awayPrefix + id), DeleteOp(briefPrefix + id), DeleteOp(waitPrefix + id)}})
	return err
}

// write stores a new layout for a shard, unless the layout has changed since it was read.
func (p *planner) write(ctx context.Context, m place.Move, now *shardMap, said *wire.Identity) error {
	set := nextSet(now.layouts[m.Shard], m.Nodes, said)
	b, err := proto.Marshal(set)
	if err != nil {
		return err
	}
	if _, err := p.records().CompareAndSwap(ctx, layoutKey(uint64(m.Shard)), now.mods[m.Shard], b, nil); err != nil {
		if errors.Is(err, ErrUnknown) || errors.Is(err, ErrConflict) {
			return nil // The next survey shows the outcome.
		}
		return err
	}
	n := p.o.l.g.n
	n.logAside(func() { n.log.Info("moves replicas", "shard", m.Shard, "why", m.Why) })
	return nil
}
