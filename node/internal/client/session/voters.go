package session

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// loggedTTL is what a holder knows about its session's TTL in the log.
type loggedTTL struct {
	// longest limits the promises that the holder asks for. A voter that has forgotten its promises
	// assumes this TTL.
	longest time.Duration
	current time.Duration
	until   time.Duration // when the owner's last grant of current ends
	// shrinking says that the owner has granted a shorter TTL since then. Its next renewal logs that TTL.
	shrinking bool
}

// needsOwner reports whether the owner must renew the session, so that the log gets the TTL want.
func (l *loggedTTL) needsOwner(want, now time.Duration) bool {
	return want > l.longest || want < l.current && now >= l.until
}

// granted records the owner's grant of a renewal. remembered says that the shard's format keeps the
// longest TTL.
func (l *loggedTTL) granted(ttl, sent time.Duration, remembered bool) {
	if remembered {
		l.longest = max(l.longest, ttl)
	}
	if ttl >= l.current || l.shrinking {
		l.current, l.until = ttl, sent+ttl
	}
	l.shrinking = sent >= l.until
}

// voterBatch has the sessions of one shard that are due at its voters.
type voterBatch struct {
	sessions []*Session
	refs     []*wire.SessionRef
	retry    bool // an earlier attempt has no majority yet
	late     bool // several have none
}

// add adds a session, and reports whether the owner must be asked as well. adapted is the TTL that
// suits the conditions.
func (b *voterBatch) add(x *schedule, adapted, now time.Duration) (needsOwner bool) {
	s, want := x.session, x.session.ttl
	if s.adapts {
		want = adapted
	}
	b.sessions = append(b.sessions, s)
	b.refs = append(b.refs, &wire.SessionRef{Shard: uint32(s.shard), Session: uint64(s.ID()), Ttl: int64(min(want, x.logged.longest))})
	b.retry = b.retry || x.attempts > 0
	b.late = b.late || x.attempts > 1 && now >= x.lastRenewed+x.ttl*2/5
	x.attempts++
	// The voters may not answer during successive membership changes, but the owner does.
	endangered := x.attempts > 1 && now >= x.lastRenewed+x.ttl/2
	return endangered || x.logged.needsOwner(want, now)
}

// askVoters renews sessions at their voters in the background. Their new deadlines count from sent.
func (r *Renewer) askVoters(shards map[*Manager]*dueShard, sent time.Duration) {
	var renewals []*router.Renewal
	for m, d := range shards {
		b := &d.atVoters
		if b.retry {
			m.router.Unanswered()
		}
		for from := 0; from < len(b.refs); from += router.MaxRenewals {
			end := min(from+router.MaxRenewals, len(b.refs))
			x := &router.Renewal{Router: m.router, Sessions: b.refs[from:end], Everyone: b.retry}
			x.Done = func(answers []wire.RenewReply_Answer) {
				r.handlePromises(sent, b.sessions[from:end], x.Sessions, answers)
			}
			renewals = append(renewals, x)
			if b.late || m.router.Detour() != "" {
				r.rt.Tasks.Go(func() { r.delegate(x) }) // Stops at its timeout, or with the node.
			}
		}
	}
	r.routers.RenewAtVoters(renewals...)
}

// delegate lets another node ask the voters, in case this node reaches too few.
func (r *Renewer) delegate(x *router.Renewal) {
	node := x.Router.Delegate()
	if node == "" {
		return
	}
	ctx, cancel := context.WithTimeout(r.rt.Ctx, r.rt.Timing().PromiseTimeout())
	defer cancel()
	r.rt.Stats.Sessions.Sent.Add(1)
	reply, err := r.routers.Renew(ctx, node, &wire.RenewRequest{Kind: wire.RenewRequest_DELEGATED, Sessions: x.Sessions})
	if err == nil && len(reply.GetAnswers()) == len(x.Sessions) {
		x.Done(reply.GetAnswers())
	}
}

func (r *Renewer) handlePromises(sent time.Duration, sessions []*Session, refs []*wire.SessionRef, answers []wire.RenewReply_Answer) {
	var lost []*Session
	r.mu.Lock()
	now := r.rt.Clock.Now()
	for i, s := range sessions {
		switch answers[i] {
		case wire.RenewReply_KEPT:
			if !r.extendLocked(s, now, sent, time.Duration(refs[i].GetTtl())) {
				lost = append(lost, s)
			}
		case wire.RenewReply_GONE:
			lost = append(lost, s)
		}
		if answers[i] == wire.RenewReply_BUSY || now-sent > r.rt.Timing().RenewTimeout {
			r.rt.Stats.Sessions.Failed.Add(1)
		}
	}
	r.mu.Unlock()
	for _, s := range lost {
		s.end(base.ErrLost)
	}
}

// LongestTTL returns how long the sessions that adapt could outlive this process. That exceeds the TTL
// of their renewals for a while after the timeouts have fallen.
func (r *Renewer) LongestTTL() (longest time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.schedules {
		if x := &r.schedules[i]; x.session.adapts {
			longest = max(longest, x.ttl, x.logged.current)
		}
	}
	return longest
}
