package roster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A Membership says whether a worker is registered. Only then is the worker's copy of the plan likely
// to be current, so only then should the worker request locks or ask others to release theirs. The
// zero value is not registered. A Membership is safe for concurrent use.
type Membership struct {
	session  atomic.Pointer[node.Session] // set once the worker has seen its registration
	joinedAt atomic.Pointer[time.Time]
	joined   syncx.Notifier
	leaving  atomic.Bool
	outdated syncx.Notifier
}

// Current reports whether the worker is registered.
func (m *Membership) Current() bool { return m.session.Load().Check() == nil }

// Await waits until the worker is registered. It returns false if ctx ends first.
func (m *Membership) Await(ctx context.Context) bool {
	for {
		joined := m.joined.Next()
		if m.Current() {
			return ctx.Err() == nil
		}
		if syncx.Await(ctx, joined) != nil {
			return false
		}
	}
}

// Session returns the session of the latest registration, or nil before the first registration.
func (m *Membership) Session() *node.Session { return m.session.Load() }

// Age returns the time since the worker last became registered, which must have happened.
func (m *Membership) Age() time.Duration { return time.Since(*m.joinedAt.Load()) }

// Refresh says that the result of [Registrar.Wanted] may have changed.
func (m *Membership) Refresh() { m.outdated.Notify() }

// BeginLeaving marks the worker as leaving, and refreshes its registration.
func (m *Membership) BeginLeaving() {
	m.leaving.Store(true)
	m.Refresh()
}

// Leaving reports whether BeginLeaving has been called.
func (m *Membership) Leaving() bool { return m.leaving.Load() }

func (m *Membership) join(session *node.Session) {
	m.joinedAt.Store(new(time.Now()))
	m.session.Store(session)
	m.joined.Notify()
}
