package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// sessions holds a node's sessions with one shard: the implicit session, which is opened on first
// use, and those opened explicitly.
type sessions struct {
	g *group

	mu      sync.Mutex // guards the fields below
	all     map[*session]struct{}
	current *session // the implicit session
	opening *opening
	closed  error // set once no more sessions may be opened
}

type opening struct {
	done chan struct{}
	s    *session
	err  error
}

func (m *sessions) init(g *group) { m.g, m.all = g, map[*session]struct{}{} }

// get returns the implicit session, opening one if there is none. Concurrent callers share one
// attempt, and each waits until its own ctx ends.
func (m *sessions) get(ctx context.Context) (*session, error) {
	for {
		s, err := m.getOnce(ctx)
		if !errors.Is(err, ErrNoQuorum) || ctx.Err() != nil {
			return s, err
		}
	}
}

func (m *sessions) getOnce(ctx context.Context) (*session, error) {
	m.mu.Lock()
	if m.closed != nil {
		defer m.mu.Unlock()
		return nil, m.closed
	}
	// The fast clock suffices, because the log rejects a session that has ended.
	if s := m.current; s != nil && s.lease.Good(m.g.n.env.Clock.Fast()) {
		m.mu.Unlock()
		return s, nil
	}
	o := m.opening
	if o == nil {
		o = &opening{done: make(chan struct{})}
		m.opening = o
		// Stops when the session is open or the node stops.
		if !m.g.n.life.tasks.spawn(func() { m.open(o) }) {
			m.opening = nil
			m.mu.Unlock()
			return nil, ErrClosed
		}
	}
	m.mu.Unlock()
	select {
	case <-o.done:
		return o.s, o.err
	case <-ctx.Done():
		return nil, m.g.gaveUp(ctx, "open session", false)
	}
}

// open opens the implicit session and publishes the result to the waiting callers. A nonce makes
// retries safe. The deadline counts from before the first attempt.
func (m *sessions) open(o *opening) {
	ctx, cancel := context.WithTimeout(m.g.n.life.ctx, m.g.n.ampleTime())
	defer cancel()
	s, err := m.openFor(ctx, nil, m.g.n.c.SessionTTL)
	m.mu.Lock()
	defer m.mu.Unlock()
	o.s, o.err = s, err
	m.opening = nil
	if err == nil {
		m.current = s
	}
	close(o.done)
}

// openFor opens a session with the given TTL, if the guards allow it, and registers it for renewal.
// If the session expires before the reply arrives, it opens another, until ctx ends.
func (m *sessions) openFor(ctx context.Context, guards []*fsmpb.Guard, ttl time.Duration) (*session, error) {
	for {
		s, err := m.openOnce(ctx, guards, ttl)
		if !errors.Is(err, errLapsed) || ctx.Err() != nil {
			return s, err
		}
	}
}

func (m *sessions) openOnce(ctx context.Context, guards []*fsmpb.Guard, ttl time.Duration) (*session, error) {
	s, err := m.g.openSession(ctx, guards, ttl)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	closed := m.closed
	if closed == nil {
		m.all[s] = struct{}{}
	}
	m.mu.Unlock()
	if closed != nil {
		s.end(ErrLost)
		return nil, closed
	}
	m.g.n.renewer.add(s)
	if !s.good() { // The session expired before it was registered, so its cleanup ran too early.
		s.end(ErrLost)
		m.forget(s)
		return nil, errLapsed
	}
	return s, nil
}

// forget unregisters a session that has ended.
func (m *sessions) forget(s *session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.all, s)
	if m.current == s {
		m.current = nil
	}
	m.g.n.renewer.remove(s)
}

// endAll ends all sessions locally and prevents new ones.
func (m *sessions) endAll(cause error) {
	m.mu.Lock()
	if m.closed == nil {
		m.closed = ErrClosed
	}
	m.mu.Unlock()
	for _, s := range m.live() {
		s.end(cause)
	}
}

// live returns the sessions that have not ended.
func (m *sessions) live() []*session {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.all))
}
