package session

import (
	"errors"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/hold"
	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/syncx"
)

// Session is this node's lease with one shard. Everything that the node holds in the shard is
// attached to a session. The session is renewed in the background until it is lost, which the node
// detects by its own clock.
type Session struct {
	*scope
	manager     *Manager
	ttl         time.Duration
	lease       owner.Lease
	hold        hold.Hold // its token is the session's ID
	expiryTimer hold.ExpiryTimer
	seqs        sequence
	sessionClose

	mu              sync.Mutex // guards the fields below
	ended           bool
	holds           map[*Grant]struct{}
	graceGrants     []*Grant                 // grants with a Grace that were attached when the session ended
	lastAttempt     time.Duration            // when the last renewal was sent
	unansweredSince map[string]time.Duration // nodes with an unanswered renewal, and since when
	lastRenewed     time.Duration            // when the last accepted renewal was sent
}

func newSession(m *Manager, id fsm.Token, ttl, sent time.Duration) *Session {
	s := &Session{
		scope: m.scope, manager: m, ttl: ttl, lastAttempt: sent, lastRenewed: sent,
		holds: map[*Grant]struct{}{}, unansweredSince: map[string]time.Duration{},
	}
	s.closeMu.Init()
	s.hold.Init(m.rt.Clock, id, &s.lease)
	s.lease.Start(owner.LeaseUntil(sent, ttl))
	s.expiryTimer = hold.ExpiryTimer{Clock: m.rt.Clock, Lease: &s.lease, Length: ttl, F: func() { s.end(base.ErrLost) }}
	s.expiryTimer.Arm()
	return s
}

// ID returns the session's token.
func (s *Session) ID() fsm.Token { return s.hold.Token() }

func (s *Session) valid() bool { return s.lease.Good(s.rt.Clock.Now()) }

// renewedAt extends the lease after a renewal that was sent at the given time has been accepted.
func (s *Session) renewedAt(sent time.Duration) {
	if !s.lease.Extend(s.rt.Clock.Now(), owner.LeaseUntil(sent, s.ttl)) {
		s.end(base.ErrLost)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastRenewed = max(s.lastRenewed, sent)
}

// renewUrgency says how urgently a session must be renewed.
type renewUrgency uint8

const (
	renewLater renewUrgency = iota
	renewSoon               // only along with another session that has the same owner
	renewNow
)

// overdueNodes returns the nodes whose renewal replies are so overdue that other nodes should be
// asked. The replies may still arrive.
func (s *Session) overdueNodes(now time.Duration) (nodes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, since := range s.unansweredSince {
		if !s.ended && now-since >= max(s.ttl/20, minRenewHedgeDelay) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// recordAnswer records that a node has answered a renewal, or that the request was abandoned.
func (s *Session) recordAnswer(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unansweredSince, node)
}

// due returns how urgently the session must be renewed at now, and the latest time for the renewal.
// A renewal is due a quarter of the TTL after the last accepted one. It is then retried frequently,
// so that a single failure costs little.
func (s *Session) due(now time.Duration) (when renewUrgency, at time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at = max(s.lastRenewed+s.ttl/4, s.lastAttempt+s.ttl/20)
	switch {
	case s.ended:
		return renewLater, syncx.Never
	case now >= at:
		return renewNow, at
	case now-s.lastRenewed >= s.ttl/8 && now-s.lastAttempt >= s.ttl/20:
		return renewSoon, at
	}
	return renewLater, at
}

// recordAttempt records that a renewal is sent to a node at now. It returns when the next renewal
// is due if this one fails.
func (s *Session) recordAttempt(now time.Duration, node string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, waits := s.unansweredSince[node]; !waits {
		s.unansweredSince[node] = now
	}
	s.lastAttempt = now
	return max(s.lastRenewed+s.ttl/4, now+s.ttl/20)
}

// end permanently ends the session, and all grants attached to it, on this node.
func (s *Session) end(cause error) {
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
	}
	for g := range holds {
		s.manager.listener.remove(g)
		g.end(cause)
	}
	s.manager.forget(s)
}

// attach ties g to the session, so that it ends with the session. The grant was requested in the
// given round of the notice listener. It returns false if the session has already ended.
func (s *Session) attach(g *Grant, round uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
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
