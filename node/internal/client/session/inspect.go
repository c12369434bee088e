package session

import (
	"context"

	"github.com/oarlock/oarlock/node/internal/env"
)

// The methods in this file are for tests.

// Sessions describes all sessions that are being renewed.
func (r *Renewer) Sessions() []env.Session {
	r.mu.Lock() // No renewal is accepted meanwhile.
	defer r.mu.Unlock()
	all := make([]env.Session, 0, len(r.schedules))
	for _, x := range r.schedules {
		s := x.session
		all = append(all, env.Session{Shard: int(s.shard), Token: uint64(s.ID()), TTL: x.ttl, Trusted: s.hold.Check() == nil, Renewed: x.lastRenewed})
	}
	return all
}

// ImplicitUsage returns how many contexts and grants the implicit session keeps.
func (m *Manager) ImplicitUsage() (contexts, grants int) {
	m.mu.Lock()
	s := m.implicit
	m.mu.Unlock()
	if s == nil {
		return 0, 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hold.Contexts(), len(s.holds)
}

// ExhaustSequence uses up all but one of the implicit session's window of sequence numbers.
func (m *Manager) ExhaustSequence() error {
	s, err := m.get(m.rt.Ctx)
	if err != nil {
		return err
	}
	for range maxOpsInFlight - 1 {
		seq, _, err := s.seqs.begin(m.rt.Ctx)
		if err != nil {
			return err
		}
		s.seqs.finish(seq)
	}
	return nil
}

// BackgroundReleases returns the number of releases that continue in the background.
func (m *Manager) BackgroundReleases() int64 { return m.releases.Load() }

// BlockRelease keeps the grant from being released until free is called.
func (g *Grant) BlockRelease() (free func()) {
	_ = g.releasing.Lock(context.Background())
	return g.releasing.Unlock
}

// SuspendNotices stops listening for the grants, as if their replies had not arrived yet. resume
// drops the notices that came meanwhile, returns their number, and listens for the grants again.
func (m *Manager) SuspendNotices(grants ...*Grant) (resume func() (dropped int)) {
	w := &m.listener
	round := w.round()
	for _, g := range grants {
		w.remove(g)
	}
	return func() int {
		w.mu.Lock()
		dropped := len(w.early)
		w.nextRoundLocked()
		w.mu.Unlock()
		for _, g := range grants {
			w.add(g, round)
		}
		return dropped
	}
}
