package session

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/hold"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Session is this node's lease with one shard. Everything that the node holds in the shard is
// attached to a session. The session is renewed in the background until it is lost, which the node
// detects by its own clock.
type Session struct {
	*scope
	manager       *Manager
	ttl           time.Duration // the shortest TTL that the session can have
	adapts        bool          // each renewal asks for the TTL that suits the conditions
	promised      bool          // the voters keep it alive; the renewer guards this once it has the session
	openedAt      time.Duration // when the request that opened it was sent
	scheduleIndex int           // 1-based index in the renewer, which guards it; 0 if absent
	lease         owner.Lease
	hold          hold.Hold // its token is the session's ID
	expiryTimer   hold.ExpiryTimer
	seqs          sequence
	grantsRead    atomic.Uint64 // the index of grantList
	sessionClose

	mu          sync.Mutex // guards the fields below
	ended       bool
	holds       map[*Grant]struct{}
	grantList   owner.GrantList // the newest that a replica has sent
	graceGrants []*Grant        // grants with a Grace that were attached when the session ended
}

// newSession returns a session that was opened for the time granted. ttl is as for Manager.Open.
func newSession(m *Manager, id fsm.Token, ttl, granted, sent time.Duration) *Session {
	s := &Session{
		scope: m.scope, manager: m, ttl: cmp.Or(ttl, m.rt.Config.SessionTTL), openedAt: sent,
		adapts: ttl == 0 && m.rt.Config.Ceilings.SessionTTL > m.rt.Config.SessionTTL,
		holds:  map[*Grant]struct{}{},
	}
	s.closeMu.Init()
	s.hold.Init(m.rt.Clock, id, &s.lease)
	s.lease.Start(owner.LeaseUntil(sent, granted))
	s.expiryTimer = hold.ExpiryTimer{Clock: m.rt.Clock, Lease: &s.lease, F: func() { s.end(base.ErrLost) }}
	s.expiryTimer.SetLength(granted)
	s.expiryTimer.Arm()
	return s
}

// ID returns the session's token.
func (s *Session) ID() fsm.Token { return s.hold.Token() }

func (s *Session) valid() bool { return s.lease.Good(s.rt.Clock.Now()) }

// extend extends the lease after a renewal that was sent at the given time has been accepted. It
// returns false if the lease had already expired.
func (s *Session) extend(now, sent, ttl time.Duration) bool {
	defer s.expiryTimer.SetLength(ttl)
	return s.lease.Extend(now, owner.LeaseUntil(sent, ttl))
}

// end permanently ends the session, and all grants attached to it, on this node.
func (s *Session) end(cause error) {
	deadline := s.lease.Deadline()
	s.lease.End()
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return
	}
	s.ended = true
	holds := s.holds
	s.holds = nil
	for g := range holds {
		if len(g.graceNames) > 0 {
			s.graceGrants = append(s.graceGrants, g)
		}
	}
	s.mu.Unlock()
	s.expiryTimer.Stop()
	s.seqs.end()
	if s.hold.End(cause) && errors.Is(cause, base.ErrLost) {
		s.rt.Stats.Sessions.Lost.Add(1)
		if s.adapts && s.rt.Timing().SessionTTL > s.ttl {
			s.rt.Tasks.Go(func() { s.expireLost(deadline) }) // Stops at its timeout, or with the node.
		}
	}
	for g := range holds {
		s.manager.listener.remove(g)
		g.end(cause)
	}
	s.manager.forget(s)
}

// attach ties g to the session, so that it ends with the session. The grant was requested in the
// given round of the notice listener. It returns false if the session or the grant has already ended.
func (s *Session) attach(g *Grant, round uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended || s.grantList.Ended(uint64(g.hold.Token())) {
		return false
	}
	if s.manager.listener.add(g, round) {
		s.holds[g] = struct{}{}
	}
	return true
}

func (s *Session) detach(g *Grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.holds, g)
	s.manager.listener.remove(g)
}

// Hold returns the local trust in the session.
func (s *Session) Hold() *hold.Hold { return &s.hold }

// Shard returns the number of the session's shard.
func (s *Session) Shard() uint64 { return s.shard }

// Cluster returns the UUID of the session's cluster.
func (s *Session) Cluster() string { return s.peers.Cluster() }

// ref names the session in a renewal that asks for ttl.
func (s *Session) ref(ttl time.Duration) *wire.SessionRef {
	return &wire.SessionRef{Shard: uint32(s.shard), Session: uint64(s.ID()), Ttl: int64(ttl), GrantsRead: s.grantsRead.Load()}
}
