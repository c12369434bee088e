package session

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// AwaitGrantsInUse closes Done of the grants that the program is probably working under, and waits until
// each is released or DrainTimeout old. The grants stay trusted meanwhile. It does not wait for grants that
// arrive during the call.
func (m *Manager) AwaitGrantsInUse(ctx context.Context) {
	grants := m.grantsInUse()
	for _, g := range grants {
		g.hold.Notify(base.ErrHandedOver)
	}
	for _, g := range grants {
		g.awaitRelease(ctx)
	}
}

// grantsInUse returns the program's recent grants. An older grant is probably held for the life of the
// process, and its successor must not wait for a release that never comes.
func (m *Manager) grantsInUse() (grants []*Grant) {
	for _, s := range m.live() {
		s.mu.Lock()
		for g := range s.holds {
			if g.ofProgram && !g.async.Load() && g.drainTimeLeft() > 0 {
				grants = append(grants, g)
			}
		}
		s.mu.Unlock()
	}
	return grants
}

// drainTimeLeft returns the time until the grant is DrainTimeout old.
func (g *Grant) drainTimeLeft() time.Duration {
	rt := g.session.rt
	return g.since + rt.Config.DrainTimeout - rt.Clock.Now()
}

// awaitRelease waits until the grant is released, lost or DrainTimeout old.
func (g *Grant) awaitRelease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.drainTimeLeft())
	defer cancel()
	for g.hold.Check() == nil {
		if !syncx.Sleep(ctx, base.FirstPause) {
			return
		}
	}
	// Trust ends before the release is sent. The holder's Unlock would fail if its session ended now.
	if g.releasing.Lock(ctx) == nil {
		g.releasing.Unlock()
	}
}
