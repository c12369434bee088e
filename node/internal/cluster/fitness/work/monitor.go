package work

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// trialRequestTTL is how long a peer's request for a shard counts. The peer repeats the request.
const trialRequestTTL = 3 * time.Second

// A Group names units that are placed together.
type Group string

// Shards is the group of the user shards.
const Shards Group = "shards"

// Pool returns the group of a pool's partitions.
func Pool(name string) Group { return Group("pool/" + name) }

// PerKey returns the group of the keys of a task set with that option.
func PerKey(set string) Group { return Group("keys/" + set) }

// UnknownShare is the share of a node that has yet to learn what it is due.
const UnknownShare = math.MaxInt

// A Placement is the part of this node that gets the units of a group.
type Placement struct {
	// Share returns how many units the node has or is about to get, or UnknownShare.
	Share func() int
	// MayHold, if set, reports whether the node is able to take a unit.
	MayHold func(unit uint64) bool
	// Changed, if set, is called when the group's restriction has changed. It must not block.
	Changed func()
}

// A Monitor follows the sets of a node. It is safe for concurrent use.
type Monitor struct {
	rt    *base.Runtime
	peers *peer.Client
	gate  gate

	mu         sync.Mutex // guards the fields below
	sets       []*Set     // replaced at each change
	placements map[Group]*Placement
	trials     map[uint64]trialRequest // by shard
}

type trialRequest struct {
	node string
	at   time.Time
}

// New returns a monitor without sets.
func New(rt *base.Runtime, peers *peer.Client) *Monitor {
	return &Monitor{rt: rt, peers: peers, placements: map[Group]*Placement{}, trials: map[uint64]trialRequest{}}
}

// Attach registers the placement of a group, until detach is called.
func (m *Monitor) Attach(g Group, p *Placement) (detach func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.placements[g] = p
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.placements[g] == p {
			delete(m.placements, g)
		}
	}
}

func (m *Monitor) placementOf(g Group) *Placement {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.placements[g]; p != nil {
		return p
	}
	return &Placement{Share: func() int { return UnknownShare }}
}

type verdictsKey struct{}

// WithVerdicts marks the context of a call of Own or of a pool whose callbacks have a Verdict in another set.
func WithVerdicts(ctx context.Context) context.Context {
	return context.WithValue(ctx, verdictsKey{}, true)
}

// HasVerdicts reports whether ctx comes from WithVerdicts.
func HasVerdicts(ctx context.Context) bool { return ctx.Value(verdictsKey{}) != nil }

// JoinCallbacks is Join for a call of Own or of a pool with the given context. It returns a nil set for the
// library's own calls and after WithVerdicts, because such callbacks last whether or not the user's work succeeds.
func (m *Monitor) JoinCallbacks(ctx context.Context, name Name, g Group) (_ *Set, leave func()) {
	if base.IsBackground(ctx) || HasVerdicts(ctx) {
		return nil, func() {}
	}
	return m.Join(name, g, nil)
}

// Join returns the set with a name, which exists until all callers have called leave. If a unit can be
// without keys, loaded must count the units whose keys are tracked.
func (m *Monitor) Join(name Name, g Group, loaded func() int) (_ *Set, leave func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.IndexFunc(m.sets, func(s *Set) bool { return s.name == name })
	if i < 0 {
		i = len(m.sets)
		m.sets = append(slices.Clip(m.sets), m.startSet(name, g, loaded))
	}
	s := m.sets[i]
	s.users++
	return s, func() { m.leave(s) }
}

func (m *Monitor) startSet(name Name, g Group, loaded func() int) *Set {
	ctx, stop := context.WithCancel(m.rt.Ctx)
	s := &Set{
		monitor: m, name: name, group: g, loaded: loaded, stop: stop, created: time.Now(),
		failed: make(chan struct{}, 1), callbacks: map[uint64]*callback{},
	}
	s.judge.Store(&judge{})
	s.searches[byProbe].Store(&search{})
	s.searches[byPreview].Store(&search{})
	if !m.rt.Config.IgnoreFailingWork {
		m.rt.Tasks.Go(func() { s.run(ctx) }) // Stops after the set's last user, or with the node.
	}
	return s
}

func (m *Monitor) leave(s *Set) {
	defer m.publish(s.group)
	m.mu.Lock()
	defer m.mu.Unlock()
	s.users--
	if s.users == 0 {
		s.stop()
		m.sets = slices.DeleteFunc(slices.Clone(m.sets), func(other *Set) bool { return other == s })
	}
}

func (m *Monitor) allSets() []*Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sets
}

// Unfit reports whether the keys of some set have failed on this node, and then worked on a peer.
func (m *Monitor) Unfit() bool {
	return slices.ContainsFunc(m.allSets(), func(s *Set) bool { return s.judge.Load().unfit })
}

// Restriction returns what this node asks of the owners or the planner of a group.
func (m *Monitor) Restriction(g Group) (r assign.Restriction) {
	for _, s := range m.allSets() {
		if j := s.judge.Load(); s.group == g && j.phase != normal {
			r = r.Merge(j.restriction())
		}
	}
	return r
}

func (m *Monitor) publish(g Group) {
	if changed := m.placementOf(g).Changed; changed != nil {
		changed()
	}
}

// lastingRuns returns evidence.lasting.
func (m *Monitor) lastingRuns(g Group) map[uint64]int {
	counts := map[uint64]int{}
	for _, s := range m.allSets() {
		if s.group != g {
			continue
		}
		for _, k := range s.keys(time.Now(), 0) {
			if k.state == lasting {
				counts[k.unit]++
			}
		}
	}
	return counts
}

// TrialNode returns the peer that wants a shard for a trial, or "".
func (m *Monitor) TrialNode(shard uint64) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r, ok := m.trials[shard]; ok && time.Since(r.at) < m.rt.Allow(trialRequestTTL) {
		return r.node
	}
	return ""
}

func (m *Monitor) noteTrial(from string, q question) {
	m.mu.Lock()
	defer m.mu.Unlock()
	onShards := slices.ContainsFunc(m.sets, func(s *Set) bool { return s.name == q.Set && s.group == Shards })
	for _, shard := range q.Trial {
		if onShards && shard <= base.MaxShards {
			m.trials[shard] = trialRequest{from, time.Now()}
		}
	}
}
