package planner

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// rescueFactor multiplies Config.MaxMoves for the moves that a stopping node waits for. Such a node
// has only seconds.
const rescueFactor = 16

// earlyFailureWait is how long an ephemeral node keeps its replicas if it fails soon after its start.
// The next node of the same rollout may fail as soon as peer.Probation later.
const earlyFailureWait = 10 * time.Second

// decide returns the moves that stopping nodes wait for, or else the ordinary moves.
func (p *Planner) decide(in place.Input, m *topology.Map, reports []*wire.Identity) []place.Move {
	stops := place.Stops{
		Nodes: p.presences(in.Nodes, m),
		Lags:  func(shard int, node string) bool { return !reports[shard].GetRecent() && !reports[shard].Follows(node) },
	}
	stops.Unproven = p.unproven(in.Nodes, stops.Nodes)
	urgent := in
	urgent.Moves, urgent.Shards = rescueFactor*in.Moves, slices.Clone(in.Shards)
	for s, report := range reports {
		// A move that still waits for its new replicas can change course.
		waits := len(m.Layouts[s].GetLeaving()) > 0 || report.GetBehind() != ""
		if shard := &urgent.Shards[s]; shard.Busy && waits && len(shard.Voters) > 0 {
			shard.Busy = false
			if !shard.Stuck {
				urgent.Moves--
			}
		}
	}
	moves := place.Rescue(urgent, stops)
	if len(moves) > 0 { // Ordinary moves would lock shards and use bandwidth that the stopping nodes need.
		return moves
	}
	in.Nodes = slices.Clone(in.Nodes)
	for i := range in.Nodes {
		x := &in.Nodes[i]
		x.NoRoom = x.NoRoom || stops.Nodes[x.ID].Stopping
	}
	return place.Next(in)
}

func (p *Planner) presences(nodes []place.Node, m *topology.Map) map[string]place.Presence {
	all := make(map[string]place.Presence, len(nodes))
	for _, n := range nodes {
		x, known := p.peers.Gossip.Member(n.ID)
		running := known && peer.Up(x) && !x.Stalled
		stopping := running && x.Leaves
		all[n.ID] = place.Presence{
			Running: running, Stopping: stopping, Ephemeral: x.Ephemeral,
			Lingers: stopping && x.Ephemeral && !x.Drains,
			New:     p.age(n.ID) < peer.Probation || !peer.Healthy(x),
			Reserve: x.Drains && !x.NoReplicas && !m.Removed[n.ID],
		}
	}
	return all
}

// unproven returns place.Stops.Unproven, which is empty unless replicas must be rebuilt after an early
// failure.
func (p *Planner) unproven(nodes []place.Node, presences map[string]place.Presence) []string {
	if !slices.ContainsFunc(nodes, func(n place.Node) bool { return n.State == place.Gone }) || !p.peers.KnowsOfEarlyFailure() {
		return nil
	}
	ages := map[string]time.Duration{}
	for id, now := range presences {
		if age := p.age(id); now.Running && now.Ephemeral && age < p.peers.LongProbation() {
			ages[id] = age
		}
	}
	return slices.SortedFunc(maps.Keys(ages), func(a, b string) int { return cmp.Compare(ages[a], ages[b]) })
}
