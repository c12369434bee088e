package recovery

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A survey has the reports of the members that answered.
type survey struct {
	reports map[string]report
	failed  map[string]error   // the other members that were asked
	layouts []*wire.ReplicaSet // the newest in any report
}

// members returns the nodes of the cluster that seem to run, with or without the clients.
func (s *Service) members(clients bool) []string {
	ids := []string{s.self()}
	for _, m := range s.Peers.Gossip.Select(peer.Up) {
		wanted := clients || !m.NoReplicas || slices.Contains(s.Cluster.Nodes(), m.ID)
		if wanted && m.Cluster == s.Cluster.Plan.GetCluster() && !s.Peers.Expelled(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return set(ids)
}

// survey asks the nodes, except for those to be probed, and exchanges layouts and notes with them. It
// is safe to adopt any layout, because a node knows only layouts that were committed.
func (s *Service) survey(ctx context.Context, nodes []string, q reportRequest) survey {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(id string) bool { return id != s.self() && slices.Contains(q.Probe, id) })
	q.Layouts = s.Cluster.Layouts()
	q.Notes = s.Dir.State().RecoveryNotes
	limit := s.Runtime.AttemptTimeout()
	if len(q.Probe) > 0 {
		limit *= 2
	}
	reports, errs := syncx.TryMap(nodes, func(id string) (report, error) { return ask[report](ctx, s, limit, id, topicReport, q) })
	v := survey{reports: map[string]report{}, failed: map[string]error{}, layouts: slices.Clone(q.Layouts)}
	for i, id := range nodes {
		if errs[i] != nil {
			v.failed[id] = errs[i]
		} else {
			v.add(id, reports[i])
			s.learnNotes(reports[i].Notes)
		}
	}
	s.Cluster.LearnAll(v.layouts)
	return v
}

func (v survey) add(node string, r report) {
	v.reports[node] = r
	for id, layout := range r.Layouts {
		if id < len(v.layouts) && layout.GetGeneration() > v.layouts[id].GetGeneration() {
			v.layouts[id] = layout
		}
	}
}

func (v survey) epoch(id int) uint64 { return owner.Epoch(v.layouts[id].GetGeneration()) }

// names returns the names of the probed nodes, as far as any member knows them.
func (v survey) names() map[string]string {
	all := map[string]string{}
	for _, r := range v.reports {
		for id, name := range r.Names {
			all[id] = cmp.Or(all[id], name)
		}
	}
	return all
}

// survivors returns the nodes that have or may get replicas. Those with room come first.
func (v survey) survivors() []string {
	var first, last []string
	for _, id := range slices.Sorted(maps.Keys(v.reports)) {
		switch r := v.reports[id]; {
		case r.Shards == nil:
		case r.HasRoom:
			first = append(first, id)
		default:
			last = append(last, id)
		}
	}
	return append(first, last...)
}

// copies returns the copies of a shard, the most advanced first, and among those the least doubtful.
// Equal surveys give the same order.
func (v survey) copies(id int) (all []Copy) {
	for _, node := range v.survivors() {
		if c := v.reports[node].Shards[id].Copy; c.Node != "" {
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b Copy) int { return cmp.Or(b.compare(a.Position), cmp.Compare(a.Doubt, b.Doubt)) })
	return all
}

// voters returns the voters of a shard's group, as its most advanced replica or else its layout has them.
func (v survey) voters(id int) map[uint64]string {
	for _, c := range v.copies(id) {
		if x := v.reports[c.Node].Shards[id]; len(x.Voters) > 0 && owner.Epoch(x.Running) == v.epoch(id) {
			return x.Voters
		}
	}
	return topology.ByID(v.layouts[id])
}

// hasQuorum reports whether a shard has an owner, or a majority of its voters runs. Such a shard
// can continue without any loss, so it is never recovered, even if it has no leader yet.
func (v survey) hasQuorum(id int) bool {
	voters, running := v.voters(id), 0
	for node, r := range v.reports {
		x := r.Shards[id]
		if x.Owns && owner.Epoch(x.Running) == v.epoch(id) {
			return true
		}
		if voters[x.Running] == node {
			running++
		}
	}
	return 2*running > len(voters)
}

// missing returns the nodes that did not answer, and that may have a replica of the shard. That includes
// the source of an unfinished recovery, which may have started a group that no survivor knows.
func (v survey) missing(id int) []string {
	nodes := slices.Collect(maps.Values(topology.WantedIn(v.layouts[id])))
	nodes = slices.AppendSeq(nodes, maps.Values(v.voters(id)))
	for _, r := range v.reports {
		if intent := r.Shards[id].Intent; intent.Epoch > v.epoch(id) {
			nodes = append(nodes, intent.Source)
		}
	}
	return slices.DeleteFunc(set(nodes), func(node string) bool {
		_, answered := v.reports[node]
		return answered
	})
}

// Stopped describes a shard without a quorum.
type Stopped struct {
	Shard   int
	Missing []string // the nodes with replicas that do not answer
	Copies  []Copy   // the most advanced first
	// Begun means that a recovery has begun, so the missing nodes can no longer return.
	Begun bool
}

func (v survey) stopped() (all []Stopped) {
	for id := range v.layouts {
		if v.hasQuorum(id) {
			continue
		}
		x := Stopped{Shard: id, Missing: v.missing(id), Copies: v.copies(id)}
		for _, r := range v.reports {
			x.Begun = x.Begun || r.Shards[id].Intent.Epoch > v.epoch(id)
		}
		all = append(all, x)
	}
	return all
}

// Refresh learns of the recoveries that any node with replicas knows. It needs no quorum.
func (s *Service) Refresh(ctx context.Context) { s.survey(ctx, s.members(false), reportRequest{}) }

// Find asks the members which shards have stopped. It returns Guess if a running member does not say.
func (s *Service) Find(ctx context.Context) []Stopped {
	if v := s.survey(ctx, s.members(false), reportRequest{}); len(v.failed) == 0 {
		return v.stopped()
	}
	return s.Guess()
}

// Guess returns the shards that have no quorum according to gossip and the layouts. It never blocks. It
// knows neither the positions of copies nor the spare copies of other nodes.
func (s *Service) Guess() (all []Stopped) {
	stored := s.Dir.State().Recovery
	for id, t := range s.Cluster.Shards {
		intent := stored.Intents[id]
		x := Stopped{Shard: id, Begun: intent.Epoch != 0 && intent.From == t.Epoch()}
		for _, r := range t.Present() {
			if m, known := s.Peers.Gossip.Member(r.GetNode()); known && peer.Up(m) {
				x.Copies = append(x.Copies, Copy{Node: m.ID})
			} else {
				x.Missing = append(x.Missing, r.GetNode())
			}
		}
		if _, hasSpare := stored.Spares[id]; hasSpare {
			x.Copies = append(x.Copies, Copy{Node: s.self()})
		}
		// While replicas move, the running replicas may be learners.
		lacksQuorum := 2*len(x.Missing) > len(t.Replicas()) || s.lacksVoters(id)
		if x.Begun || lacksQuorum && s.local(id).Owned() == nil {
			all = append(all, x)
		}
	}
	return all
}

// lacksVoters reports whether the local replica has no leader, and half of its voters have failed. The
// layout does not show that if the group stopped in the middle of a change.
func (s *Service) lacksVoters(id int) bool {
	rep := s.local(id).Replica()
	if rep == nil || rep.Leaderless() < 2*peer.Proven {
		return false
	}
	return s.Peers.NoQuorum(uint32(id), slices.Collect(maps.Values(rep.Voting()))) != ""
}
