package planner

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// knownNodes returns the nodes that have replicas or that gossip sees, as gossip and the shard map
// describe them, and the set of those that are alive. A node that only votes may be included just
// until other replicas can vote.
func (p *Planner) knownNodes(m *topology.Map, used, votes map[string]bool, probation time.Duration) (all map[string]place.Node, alive map[string]bool) {
	all, alive = map[string]place.Node{}, map[string]bool{}
	for id := range used {
		all[id] = place.Node{ID: id, Weight: 1, State: place.Away}
	}
	// The version that the shards are at or will soon be raised to.
	format := max(p.o.Machine().Version(), p.cluster.CommonFormat())
	relevant := func(x membership.Member) bool { return !x.NoReplicas || used[x.ID] || votes[x.ID] }
	for _, x := range p.peers.Gossip.Select(relevant) {
		ineligible := x.NoReplicas || !used[x.ID] && x.MaxVersion < format
		irrelevant := ineligible && !used[x.ID] && !votes[x.ID]
		if x.Cluster != p.cluster.Plan.GetCluster() || irrelevant {
			continue
		}
		alive[x.ID] = peer.Up(x) && !x.Stalled // A stalled node counts as away.
		state := place.Away
		switch {
		case m.Removed[x.ID] && alive[x.ID]:
			state = place.Leaving // Until it stops, the node helps to move its replicas.
		case x.Drains && (x.State == membership.Left || x.Stalled): // The node has left permanently.
			state = place.Gone
		case x.Drains || ineligible:
			state = place.Leaving
		}
		stays := alive[x.ID] && !x.Leaves // Unlike peer.Staying, this includes a suspect.
		youngerThan := func(limit time.Duration) bool { return stays && (x.Shaky || p.age(x.ID) < limit) }
		recent := youngerThan(probation)
		all[x.ID] = place.Node{
			ID: x.ID, Zone: x.Zone, Weight: max(int(x.Weight), 1), State: state,
			New: x.Shaky, Young: x.Ephemeral && youngerThan(peer.Probation), OnProbation: x.Ephemeral && recent, Recent: recent,
			Ephemeral: x.Ephemeral, Unfit: fitness.UnfitForShards(x), NoRoom: x.Low, Shaky: x.Shaky,
		}
	}
	for id, x := range all {
		if m.Removed[id] && !alive[id] {
			x.State = place.Gone
			all[id] = x
		}
	}
	return all, alive
}

// nodes returns the nodes that have or may get replicas, with their states. It also maintains the
// shard map's records of absent nodes.
func (p *Planner) nodes(ctx context.Context, m *topology.Map, shards []place.Shard) ([]place.Node, error) {
	used, votes := map[string]bool{}, map[string]bool{}
	for _, s := range shards {
		for _, id := range s.Nodes {
			used[id] = true
		}
		for _, id := range s.Voters {
			votes[id] = true
		}
	}
	now, probation := p.rt.Clock.Now(), p.probation(shards)
	all, alive := p.knownNodes(m, used, votes, probation)
	peer.TrackSince(p.aliveSince, alive, now)
	proven := p.provenNodes(all, probation)
	maps.DeleteFunc(p.absent, func(id string, _ absence) bool { return !used[id] })
	for id, x := range all {
		since, seen := p.aliveSince[id]
		x.Brief = seen || !m.Away[id] || m.BrieflyAway[id]
		var err error
		if gone, ok := p.absent[id]; used[id] && seen && ok {
			err = p.markBack(ctx, id, gone.earlier+since-gone.since)
		} else if used[id] && !seen && !ok {
			p.absent[id] = absence{now, m.EarlierAbsence[id]}
		}
		if err != nil {
			return nil, err
		}
		switch {
		case seen && now-since >= peer.Proven:
			if x.State == place.Away {
				// aliveSince begins with this planner, so every node is New during a planner's first 30 s.
				x.State, x.New = place.Usable, x.New || now-since < minUptimeForRebalance || p.age(id) < probation
			}
			if m.Away[id] {
				err = p.clearAway(ctx, id)
			}
		case !used[id] && !seen: // The node is gone.
			delete(all, id)
			continue
		case seen || x.State == place.Gone:
		case !m.Away[id]:
			x.State, err = place.Away, p.markAway(ctx, id, m.EarlierAbsence[id], replaceable(id, shards, proven))
		case m.WaitingFor[id] && p.superseded(id, proven):
			x.State, err = place.Gone, p.endWait(ctx, id)
		case m.WaitingFor[id]:
			x.State = place.Away
		default:
			x.State = place.Gone
		}
		if err != nil {
			return nil, err
		}
		all[id] = x
	}
	for id := range m.Away {
		if !used[id] { // All of the node's replicas have been replaced.
			if err := p.clearAway(ctx, id); err != nil {
				return nil, err
			}
		}
	}
	return slices.Collect(maps.Values(all)), nil
}

// probation returns how long a node counts as new. The period is longer while some shard has a
// single voter, because two new replicas next to it form a majority, and the shard loses quorum if
// they fail. It is also longer once another new node has failed.
func (p *Planner) probation(shards []place.Shard) time.Duration {
	lone := func(s place.Shard) bool { return len(s.Nodes) == 1 || len(s.Voters) == 1 }
	loneShardWillGrow := p.cluster.Replicas() > 1 && slices.ContainsFunc(shards, lone)
	if loneShardWillGrow || p.peers.KnowsOfEarlyFailure() {
		return p.peers.LongProbation()
	}
	return peer.Probation
}

// age returns a lower bound on how long a node's current process has run. Every rule of the planner
// measures a node's age with this function. The age may exceed that of the planner, and for an
// ephemeral node also that of this process.
func (p *Planner) age(id string) time.Duration { return p.peers.KnownUptime(id) }

// markAway records that a node with replicas is away from now on.
//
// A recent earlier absence is deducted from the time that the planner waits for the node. Otherwise
// a crash-looping process would keep its replicas forever, although they are available only for
// seconds. An ephemeral node gets only enough time for a restart, and less if it is replaceable.
func (p *Planner) markAway(ctx context.Context, id string, before time.Duration, replaceable bool) error {
	wait := min(minUptimeForRebalance, p.rt.Config.ReplaceAfter)
	if m, _ := p.peers.Gossip.Member(id); !m.Ephemeral {
		wait = max(wait, p.rt.Config.ReplaceAfter-before)
	} else if replaceable {
		wait = min(wait, replaceableWait)
	} else if p.peers.Recent(id) {
		wait = earlyFailureWait
	}
	return p.store.Write(ctx, p.o.Token(),
		topology.Change{Key: topology.AwayPrefix + id, Value: []byte(before.String())},
		// While this record lasts, the absence may be a restart, so not even a shard's only worker is replaced.
		topology.Change{Key: topology.BriefPrefix + id, TTL: minUptimeForRebalance},
		topology.Change{Key: topology.WaitPrefix + id, TTL: wait},
	)
}

// markBack records that a node is back and how long it was away. The record is written at once,
// because that node may soon become the planner.
func (p *Planner) markBack(ctx context.Context, id string, away time.Duration) error {
	err := p.store.Write(ctx, p.o.Token(), topology.Change{
		Key: topology.BackPrefix + id, Value: []byte(away.String()),
		TTL: min(minUptimeStable, p.rt.Config.ReplaceAfter/2),
	})
	if err == nil {
		delete(p.absent, id)
	}
	return err
}

// clearAway deletes the records that mark a node as away.
func (p *Planner) clearAway(ctx context.Context, id string) error {
	return p.store.Write(ctx, p.o.Token(),
		topology.Change{Key: topology.AwayPrefix + id, Delete: true},
		topology.Change{Key: topology.BriefPrefix + id, Delete: true},
		topology.Change{Key: topology.WaitPrefix + id, Delete: true},
	)
}
