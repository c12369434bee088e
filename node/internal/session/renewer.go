package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/router"
	"github.com/oarlock/oarlock/node/internal/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxRenewals is the largest number of sessions that one message renews.
const maxRenewals = 4096

// renewTick is how often a node checks for sessions to renew.
const renewTick = 50 * time.Millisecond

// minRenewHedgeDelay is the minimum time that a node gets to answer a renewal before another node
// is asked as well.
const minRenewHedgeDelay = 150 * time.Millisecond

// Renewer renews all sessions of a node, with one message per owner. When one session is due, the
// sessions with the same owner that are nearly due are renewed with it. Sessions that were opened
// at different times thus converge on one schedule.
type Renewer struct {
	rt      *base.Runtime
	routers *router.Set

	mu       sync.Mutex // guards the fields below
	sessions map[*Session]struct{}
	next     time.Duration // no session is due before this time
}

// NewRenewer returns a renewer without sessions.
func NewRenewer(rt *base.Runtime, routers *router.Set) *Renewer {
	return &Renewer{rt: rt, routers: routers, sessions: map[*Session]struct{}{}, next: syncx.Never}
}

func (r *Renewer) add(s *Session) {
	_, next := s.due(r.rt.Clock.Now())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sessions[s] = struct{}{}
	r.next = min(r.next, next)
}

func (r *Renewer) remove(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.sessions, s)
}

// Run sends renewals as they become due, until ctx ends. An unanswered message delays no other.
func (r *Renewer) Run(ctx context.Context) {
	t := env.NewBeat(r.rt.Clock, renewTick)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			t.Ticked()
		case <-ctx.Done():
			return
		}
		for to, due := range r.due(r.rt.Clock.Now()) {
			for batch := range slices.Chunk(due, maxRenewals) {
				// Stops when answered, after an election timeout, or when ctx ends.
				r.rt.Tasks.Go(func() { r.send(ctx, to, batch) })
			}
		}
	}
}

// renewTarget is the node that a renewal is sent to, and whether that node may relay it.
type renewTarget struct {
	node  string
	relay bool
	// Set when relaying. Each shard then gets its own message, because another shard's owner may
	// hang and delay the reply.
	shard *Manager
}

// sessionsIfDue returns all sessions, or nil if none is due.
func (r *Renewer) sessionsIfDue(now time.Duration) []*Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now < r.next {
		return nil
	}
	r.next = syncx.Never // The caller computes the real time. A session added meanwhile may lower it.
	all := make([]*Session, 0, len(r.sessions))
	for s := range r.sessions {
		all = append(all, s)
	}
	return all
}

// due returns the sessions to renew now, grouped by target node.
func (r *Renewer) due(now time.Duration) map[renewTarget][]*Session {
	all := r.sessionsIfDue(now)
	if len(all) == 0 {
		return nil
	}
	targets := map[*Manager]renewTarget{}
	byTarget := map[renewTarget][]*Session{} // sessions that are due or nearly due
	hasDue := map[renewTarget]bool{}         // targets with at least one session that is due
	next := syncx.Never
	overdue := map[*Manager][]string{} // nodes whose replies are overdue but may still arrive
	for _, s := range all {
		if nodes := s.overdueNodes(now); len(nodes) > 0 {
			overdue[s.manager] = append(overdue[s.manager], nodes...)
		}
	}
	for _, s := range all {
		when, at := s.due(now)
		if when != renewLater {
			to, ok := targets[s.manager]
			if !ok {
				if to.node, to.relay = s.router.TargetAvoiding(overdue[s.manager]); to.relay {
					to.shard = s.manager
				}
				targets[s.manager] = to
			}
			byTarget[to] = append(byTarget[to], s)
			hasDue[to] = hasDue[to] || when == renewNow
		}
		if when != renewNow {
			next = min(next, at)
		}
	}
	for to, due := range byTarget {
		if !hasDue[to] {
			delete(byTarget, to)
			continue
		}
		for _, s := range due {
			next = min(next, s.recordAttempt(now, to.node))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = min(r.next, max(next, now+1))
	return byTarget
}

// send renews the sessions at the target node. Their new deadlines count from before the request
// was sent.
func (r *Renewer) send(ctx context.Context, to renewTarget, due []*Session) {
	ctx, cancel := context.WithTimeout(ctx, r.rt.Config.ElectionTimeout)
	defer cancel()
	sent := r.rt.Clock.Now()
	refs := make([]*wire.SessionRef, len(due))
	for i, s := range due {
		refs[i] = &wire.SessionRef{Shard: uint32(s.shard), Session: uint64(s.ID())}
	}
	c := &r.rt.Stats.Sessions
	c.Sent.Add(1)
	reply, err := r.routers.Renew(ctx, to.node, &wire.RenewRequest{Relay: to.relay, Sessions: refs})
	answers := reply.GetAnswers()
	if err != nil || len(answers) != len(due) {
		answers = slices.Repeat([]wire.RenewReply_Answer{wire.RenewReply_NOT_OWNER}, len(due))
	}
	// Owner hints by shard; "" if there is none.
	served, missed := map[*Manager]string{}, map[*Manager]string{}
	for i, s := range due {
		s.recordAnswer(to.node)
		hint := ""
		if i < len(reply.GetHints()) {
			hint = reply.GetHints()[i]
		}
		switch answers[i] {
		case wire.RenewReply_RENEWED:
			s.renewedAt(sent)
			served[s.manager] = hint
			continue
		case wire.RenewReply_GONE:
			s.end(base.ErrLost)
			continue
		case wire.RenewReply_NOT_OWNER:
			missed[s.manager] = hint
		}
		c.Failed.Add(1)
	}
	for m, hint := range served {
		m.router.Served(to.node, to.relay, hint)
	}
	for m, hint := range missed {
		m.router.Missed(to.node, hint != "")
		m.router.Local.SetHint(hint)
	}
}
