package work

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
)

const (
	// joinTime is how long a program may take from a step of its start to the call that runs a set.
	joinTime = 2 * time.Second
	// maxDueTime limits the wait for work that is due but does not arrive.
	maxDueTime = 2 * time.Minute
)

// A Probe is a user of the gate.
type Probe uint8

// The probes. A new node can be ready long before it is due any work, so Startup does not rely on Ready.
const (
	Ready Probe = iota
	Startup
)

// A gate is the state of CheckGate.
type gate struct {
	passed    [2]atomic.Bool // by Probe
	awaited   atomic.Pointer[Set]
	expecting atomic.Int32
	expected  atomic.Pointer[time.Time] // when expecting last fell
	waiting   waitState
}

// Expect says that the program may be about to run further sets, until shortly after done is called.
func (m *Monitor) Expect() (done func()) {
	m.gate.expecting.Add(1)
	return sync.OnceFunc(func() {
		m.gate.expected.Store(new(time.Now()))
		m.gate.expecting.Add(-1)
	})
}

func (g *gate) expects() bool {
	if g.expecting.Load() > 0 {
		return true
	}
	last := g.expected.Load()
	return last != nil && time.Since(*last) < joinTime
}

// CheckGate returns an error while some set works on a peer, and has yet to work on this node. Once it has
// returned nil it always does, so call it after all other checks of the probe. The error names the set but
// none of its errors. A process does not wait if it is merely a restart, or if no peer is left to serve.
func (m *Monitor) CheckGate(ctx context.Context, p Probe) error {
	g := &m.gate
	if g.passed[p].Load() {
		return nil
	}
	defer g.waiting.changed.Notify()
	switch {
	case m.rt.Config.IgnoreFailingWork, m.isRestart():
	case g.waiting.aloneTooLong():
		m.rt.Log.Warn("no other node is ready, so this node stops waiting for its work to succeed")
		p = Startup // Both probes pass.
	default:
		if err := m.checkSets(ctx); err != nil {
			return err
		}
	}
	g.awaited.Store(nil)
	g.passed[Ready].Store(true)
	g.passed[p].Store(true)
	return nil
}

// PreviewGate returns what CheckGate would return for Startup, but stores nothing that a probe reads. A program
// that has yet to run its sets would otherwise lose its gate to whoever asks first.
func (m *Monitor) PreviewGate(ctx context.Context) error {
	g := &m.gate
	isExempt := m.rt.Config.IgnoreFailingWork || m.isRestart() || g.waiting.aloneTooLong()
	if g.passed[Startup].Load() || isExempt {
		return nil
	}
	expects, sets := g.expects(), m.allSets()
	for _, s := range sets {
		// The clock of Set.overdue belongs to the probes.
		overdue := func() bool { return time.Since(s.created) >= maxDueTime }
		if holds, _ := s.judgeGate(ctx, overdue, &s.previewSearch); holds {
			return notWorkedYet(s.name)
		}
	}
	if !expects {
		return nil
	}
	return m.checkMissing(ctx, sets)
}

func (m *Monitor) checkSets(ctx context.Context) error {
	expects, sets := m.gate.expects(), m.allSets()
	for _, s := range sets {
		if s.holdsGate(ctx) {
			m.gate.awaited.Store(s)
			return notWorkedYet(s.name)
		}
	}
	m.gate.awaited.Store(nil)
	if !expects {
		return nil
	}
	err := m.checkMissing(ctx, sets)
	if err != nil {
		m.NoteUnready()
	}
	return err
}

func notWorkedYet(name Name) error { return fmt.Errorf("%v has not worked on this node yet", name) }

// checkMissing returns an error if a few peers show a working set that is not among this node's sets.
func (m *Monitor) checkMissing(ctx context.Context, sets []*Set) error {
	peers := m.peersInOrder(func(p membership.Member) bool { return p.NoReplicas == m.rt.Config.NoReplicas })
	for _, r := range m.survey(ctx, question{}, peers, func(survey) bool { return true }).reports {
		if r.hasWorkingRuns() && !slices.ContainsFunc(sets, func(s *Set) bool { return s.name == r.Set }) {
			return notWorkedYet(r.Set)
		}
	}
	return context.Cause(ctx)
}

func (r report) hasWorkingRuns() bool { return r.Lasting > 0 || r.isWitness() }

// holdsGate reports whether the probes must wait for the set.
func (s *Set) holdsGate(ctx context.Context) bool {
	holds, isExcused := s.judgeGate(ctx, s.overdue, &s.search)
	if isExcused {
		s.excused.Store(true)
	}
	return holds
}

// judgeGate is the rule of holdsGate and PreviewGate. Each of them has its own clock and its own search.
func (s *Set) judgeGate(ctx context.Context, overdue func() bool, progress *atomic.Pointer[search]) (holds, isExcused bool) {
	if s.worked.Load() || s.excused.Load() {
		return false, false
	}
	arriving := sync.OnceValue(s.unitsArriving) // Each call may plan a whole pool.
	// This comes first, so that keys that arrive meanwhile are not missed.
	expected := s.hasKeys() || arriving()
	// A loop's first unit may have finished its round, and must not vouch for the units that are still to come.
	awaitsUnits := s.name.Kind == base.WorkLoop && arriving() && !overdue()
	local, j := s.keys(time.Now(), 0), s.judge.Load()
	hadWork := j.phase != normal || slices.ContainsFunc(local, key.started)
	if s.cleared(local) && !awaitsUnits {
		return false, false
	}
	due := expected || len(local) > 0
	if j.hasMoved() { // Neither an undo nor a later outage of the peers may resume the rollout.
		return hadWork || due, false
	}
	if !hadWork && (!due || overdue()) {
		// The node may never get a key, for example because the set is small or runs only on demand.
		// The rollout of a broken release then halts at a later node.
		return false, false
	}
	if s.mayWorkOnPeer(ctx, progress) {
		return true, false
	}
	// No peer has working runs, as in a cold start, a shared outage, or the fix of a release that broke
	// all nodes. Waiting would keep every process from serving.
	return false, true
}

// cleared reports whether this node's own evidence lets the set pass the gate.
func (s *Set) cleared(local keys) bool {
	return s.excused.Load() || s.judge.Load().blameless || s.hasWorked(local)
}

// unitsArriving reports whether the node is due units that may have keys.
func (s *Set) unitsArriving() bool {
	loaded := 0
	if s.loaded != nil {
		loaded = s.loaded()
	}
	return s.monitor.placementOf(s.group).Share() > loaded
}

// overdue reports whether maxDueTime has passed since its first call.
func (s *Set) overdue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dueSince.IsZero() {
		s.dueSince = time.Now()
	}
	return time.Since(s.dueSince) >= maxDueTime
}
