package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// renewTick is how often a node checks for sessions to renew. It checks only every idleRenewTick
// while none is due before then.
const (
	renewTick     = 50 * time.Millisecond
	idleRenewTick = 4 * renewTick
)

// minRenewHedgeDelay is the minimum time that a node gets to answer a renewal before another node
// is asked as well.
const minRenewHedgeDelay = 150 * time.Millisecond

// Renewer renews all sessions of a node, with one message for each voter or owner. When one session is
// due, the sessions that are nearly due are renewed with it. Sessions that were opened at different
// times thus converge on one schedule.
type Renewer struct {
	rt      *base.Runtime
	routers *router.Set
	sooner  chan struct{} // signals that a new session is the next to be due

	mu sync.Mutex // guards the fields below, Session.scheduleIndex and Manager.overdueAt
	// The schedules lie in one array, so that a scan of very many takes no lock and follows no
	// pointer for each.
	schedules []schedule
	next      time.Duration // no session is due before this time
}

// A schedule says when a session must be renewed.
type schedule struct {
	session     *Session
	manager     *Manager
	ttl         time.Duration // how long the session lasts from lastRenewed
	lastAttempt time.Duration // when the last renewal was sent; a little later in a large cluster
	lastRenewed time.Duration // when the last accepted renewal was sent
	attempts    int           // at the voters, since a renewal was last accepted
	recalled    bool          // a voter has refused one of those attempts
	logged      owner.HolderTTL
}

// dueAt returns the latest time for the next renewal. A renewal is due a quarter of the TTL after
// the last accepted one. It is then retried frequently, so that a single failure costs little.
func (x *schedule) dueAt() time.Duration {
	return max(x.lastRenewed+x.ttl/4, x.lastAttempt+x.ttl/20)
}

// nearlyDueAt returns the time from which the session is renewed along with one that is due.
func (x *schedule) nearlyDueAt() time.Duration {
	return max(x.lastRenewed+x.ttl/8, x.lastAttempt+x.ttl/20)
}

// NewRenewer returns a renewer without sessions.
func NewRenewer(rt *base.Runtime, routers *router.Set) *Renewer {
	return &Renewer{rt: rt, routers: routers, sooner: make(chan struct{}, 1), next: syncx.Never}
}

// Remaining returns for how long the cluster is certain to keep a session.
func (r *Renewer) Remaining(s *Session) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.scheduleIndex == 0 {
		return -time.Hour // The session has ended at some time in the past.
	}
	x := &r.schedules[s.scheduleIndex-1]
	return x.lastRenewed + x.ttl - s.rt.Clock.Now()
}

func (r *Renewer) add(s *Session) {
	x := schedule{session: s, manager: s.manager, ttl: max(s.ttl, s.lease.Deadline()-s.openedAt), lastAttempt: s.openedAt, lastRenewed: s.openedAt}
	x.logged = owner.OpenedFor(s.ID(), x.ttl, s.openedAt)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.schedules = append(r.schedules, x)
	s.scheduleIndex = len(r.schedules)
	if x.dueAt() < r.next {
		r.next = x.dueAt()
		syncx.Wake(r.sooner)
	}
}

func (r *Renewer) remove(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.scheduleIndex == 0 {
		return
	}
	last := len(r.schedules) - 1
	moved := r.schedules[last]
	r.schedules[s.scheduleIndex-1], moved.session.scheduleIndex = moved, s.scheduleIndex
	r.schedules, s.scheduleIndex = slices.Delete(r.schedules, last, last+1), 0
}

// Run sends renewals as they become due, until ctx ends. An unanswered message delays no other.
func (r *Renewer) Run(ctx context.Context) {
	for syncx.SleepOrWake(ctx, r.sooner, r.untilNext()) {
		now := r.rt.Clock.Now()
		shards := r.dueShards(now)
		atOwners := r.due(shards, now)
		r.askVoters(shards, now)
		for to, due := range atOwners {
			for batch := range slices.Chunk(due, router.MaxRenewals) {
				// Stops when answered, at its timeout, or when ctx ends.
				r.rt.Tasks.Go(func() { r.send(ctx, to, batch) })
			}
		}
	}
}

// untilNext returns the time until the first tick at which a session may be due.
func (r *Renewer) untilNext() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	tick := env.UntilBeat(r.rt.Clock, renewTick)
	left := min(r.next-r.rt.Clock.Now(), env.UntilBeat(r.rt.Clock, idleRenewTick))
	return tick + max(left-tick+renewTick-1, 0).Truncate(renewTick)
}

// renewTarget is the node that a renewal is sent to, and whether that node may relay it.
type renewTarget struct {
	node  string
	relay bool
	// Set when relaying. Each shard then gets its own message, because another shard's owner may
	// hang and delay the reply.
	shard *Manager
}

// due returns the sessions to renew at their owners, grouped by target node, and adds the sessions to
// renew at their voters to shards. It records the attempts.
func (r *Renewer) due(shards map[*Manager]*dueShard, now time.Duration) map[renewTarget][]*Session {
	if len(shards) == 0 {
		return nil
	}
	// The retries of hundreds of nodes would add to the load that delays the answers.
	retry, adapted := r.rt.Timing().RenewRetry, r.rt.Timing().SessionTTL
	patience := func(ttl time.Duration) time.Duration { return time.Duration(retry * float64(ttl)) }
	// Choose the targets without the mutex, because the router may wait for Raft.
	hasDue := map[renewTarget]bool{}
	for m, d := range shards {
		d.to.node, d.to.relay = m.router.TargetAvoiding(d.overdue)
		if d.to.relay {
			d.to.shard = m
		}
		hasDue[d.to] = hasDue[d.to] || d.hasDue
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = syncx.Never
	for i := range r.schedules {
		x := &r.schedules[i]
		if now >= x.nearlyDueAt() {
			if d := shards[x.manager]; d != nil && (x.session.promised || hasDue[d.to]) {
				x.lastAttempt = now + patience(x.ttl)
				d.add(x, adapted, now)
			}
		}
		r.next = min(r.next, x.dueAt())
	}
	byTarget := map[renewTarget][]*Session{}
	for m, d := range shards {
		if len(d.sessions) == 0 {
			continue
		}
		byTarget[d.to] = append(byTarget[d.to], d.sessions...)
		at := now + patience(d.minTTL) + max(d.minTTL/20, minRenewHedgeDelay)
		if earlier, waits := m.overdueAt[d.to.node]; !waits || at < earlier {
			m.overdueAt[d.to.node] = at
		}
	}
	return byTarget
}

// A dueShard is a shard with sessions that are due or nearly due.
type dueShard struct {
	hasDue   bool     // a session is due
	overdue  []string // nodes whose replies are overdue but may still arrive
	to       renewTarget
	sessions []*Session
	minTTL   time.Duration
	atVoters voterBatch
}

// add adds a session to the renewals at the voters, at the owner, or both. adapted is the TTL that suits
// the conditions.
func (d *dueShard) add(x *schedule, adapted, now time.Duration) {
	s, want := x.session, x.session.ttl
	if s.adapts {
		want = adapted
	}
	needsOwner := true
	if s.promised {
		needsOwner = d.atVoters.add(x, want, now)
	}
	if needsOwner {
		d.sessions, d.minTTL = append(d.sessions, s), min(d.minTTL, x.ttl)
	}
}

// dueShards returns the shards with sessions that are due or nearly due, or nil if none is due.
func (r *Renewer) dueShards(now time.Duration) map[*Manager]*dueShard {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now < r.next {
		return nil
	}
	r.next = syncx.Never
	shards := map[*Manager]*dueShard{}
	for i := range r.schedules {
		x := &r.schedules[i]
		r.next = min(r.next, x.dueAt())
		if now < x.nearlyDueAt() {
			continue
		}
		d := shards[x.manager]
		if d == nil {
			d = &dueShard{minTTL: x.ttl}
			for node, at := range x.manager.overdueAt {
				if now >= at {
					d.overdue = append(d.overdue, node)
				}
			}
			shards[x.manager] = d
		}
		d.hasDue = d.hasDue || now >= x.dueAt()
	}
	if now < r.next {
		return nil
	}
	return shards
}

// extendLocked records an accepted renewal. It returns false if the session had already expired.
func (r *Renewer) extendLocked(s *Session, now, sent, ttl time.Duration) bool {
	if !s.extend(now, sent, ttl) {
		return false
	}
	if s.scheduleIndex != 0 {
		x := &r.schedules[s.scheduleIndex-1]
		until := max(x.lastRenewed+x.ttl, sent+ttl)
		x.lastRenewed = max(x.lastRenewed, sent)
		x.ttl, x.attempts, x.recalled = until-x.lastRenewed, 0, false
	}
	return true
}
