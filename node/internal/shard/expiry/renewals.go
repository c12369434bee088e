package expiry

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Limits on the work done at once, so that a shard with very many sessions stalls neither its log
// nor other renewals.
const (
	maxScanPerLock = 1024 // sessions examined per acquisition of the mutex
	// The number of idle times that a release records. The release must be applied within its
	// timeout.
	maxReleaseCheckpoints = 1024
)

// sessionTracker is an owner's in-memory view of the shard's sessions: when each was last renewed
// and which must expire. The mutex is never held while waiting for the state machine, because a
// stalled disk must not block renewals.
type sessionTracker struct {
	*scope
	holds   *holdDeadlines
	resizes atomic.Bool // the shard has reached ResizeFormat

	mu            sync.Mutex // guards the fields below
	m             map[fsm.Token]*trackedSession
	deadlines     deadlineHeap[*trackedSession] // all sessions except those whose expiry was proposed
	totalLateness time.Duration                 // total time by which the expiry loop has run late
}

// trackedSession is a session, together with the expiry loop's total lateness at its last renewal.
// Lateness that accrued since then postpones the session's deadline.
type trackedSession struct {
	heapEntry
	owner.Session
	id                fsm.Token
	latenessAtRenewal time.Duration
}

// adopt starts tracking the sessions that existed at the claim.
func (r *sessionTracker) adopt(m *fsm.Machine, now time.Duration) {
	r.resizes.Store(m.Version() >= ResizeFormat)
	var all []fsm.Session
	m.Sessions(func(s fsm.Session) bool {
		all = append(all, s)
		return true
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range all {
		if r.m[s.ID] == nil {
			r.addLocked(s, now)
		}
	}
}

func (r *sessionTracker) addLocked(s fsm.Session, now time.Duration) {
	x := &trackedSession{Session: owner.Adopted(s.TTL, s.Silence, now), id: s.ID, latenessAtRenewal: r.totalLateness}
	x.Hot = s.Hot
	r.m[s.ID] = x
	r.scheduleLocked(x)
}

// scheduleLocked schedules or reschedules the session's next check. A check that comes too early is
// harmless.
func (r *sessionTracker) scheduleLocked(x *trackedSession) {
	r.deadlines.put(x, owner.NextLook(x.Session, r.totalLateness-x.latenessAtRenewal))
}

// opened starts tracking a session that was opened under this ownership.
func (r *sessionTracker) opened(m *fsm.Machine, id fsm.Token) {
	s, ok := m.Session(id)
	if !ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.m[id] == nil {
		r.addLocked(s, r.rt.Clock.Now())
	}
}

func (r *sessionTracker) forget(id fsm.Token) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.m[id]; x != nil {
		r.deadlines.remove(x)
		delete(r.m, id)
	}
}

// renewedSince reports whether the session exists and was renewed at or after the given time.
func (r *sessionTracker) renewedSince(id fsm.Token, at time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.m[id]
	return s != nil && s.Renewed >= at
}

// ResizeFormat is the first format in which a renewal can change a session's TTL.
const ResizeFormat = 4

// A renewal is the request to renew one session, and then its answer.
type renewal struct {
	id     fsm.Token
	ttl    time.Duration // that the holder asks for; zero keeps the TTL
	logged time.Duration // the TTL that the renewal's entry records
	answer wire.RenewReply_Answer
}

// grantLocked renews a session.
func (r *sessionTracker) grantLocked(s *trackedSession, x *renewal, how owner.How, now time.Duration) {
	s.Session, s.latenessAtRenewal = owner.Granted(s.Session, how, cmp.Or(x.ttl, s.TTL), now), r.totalLateness
	x.answer = wire.RenewReply_RENEWED
	if x.ttl != 0 {
		x.answer = wire.RenewReply_GRANTED
	}
}

// renew renews sessions. Hot sessions, which have a renewal under the current token in the log, are
// renewed in memory. The others are renewed through the log. Their operations are all
// queued at once, so that requests complete in order instead of all at the end.
func (r *sessionTracker) renew(ctx context.Context, refs []*wire.SessionRef) []wire.RenewReply_Answer {
	renewals, resizes := make([]renewal, len(refs)), r.resizes.Load()
	for i, ref := range refs {
		renewals[i].id = fsm.Token(ref.GetSession())
		if ttl := time.Duration(ref.GetTtl()); resizes && ttl > 0 && ttl <= fsm.MaxTTL {
			renewals[i].ttl = ttl
		}
	}
	var needLog []*renewal
	for part := range slices.Chunk(renewals, maxScanPerLock) {
		needLog = append(needLog, r.renewInMemory(part)...)
	}
	var wg sync.WaitGroup
	for batch := range slices.Chunk(needLog, commit.MaxSessions) {
		wg.Go(func() { r.renewLogged(ctx, batch) }) // Stops when its entry has been applied or abandoned.
	}
	wg.Wait()
	answers := make([]wire.RenewReply_Answer, len(refs))
	for i, x := range renewals {
		answers[i] = x.answer
	}
	return answers
}

// renewInMemory answers the renewals that need no log entry. It marks the sessions that must be
// renewed through the log and returns their renewals.
func (r *sessionTracker) renewInMemory(renewals []renewal) (needLog []*renewal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	good := r.lease.Good(now) && !r.owner.Leaving()
	renewed := 0
	for i := range renewals {
		x := &renewals[i]
		x.answer = wire.RenewReply_BUSY
		if !good {
			x.answer = wire.RenewReply_NOT_OWNER
		}
		s := r.m[x.id]
		if s == nil {
			if good {
				x.answer = wire.RenewReply_GONE
			}
			continue
		}
		s.Session = owner.Asked(s.Session, cmp.Or(x.ttl, s.TTL))
		switch owner.Renew(s.Session, good) {
		case owner.InMemory:
			r.grantLocked(s, x, owner.InMemory, now)
			renewed++
		case owner.InLog:
			if !s.Renewing {
				s.Renewing, x.logged = true, owner.LoggedTTL(s.Session, x.ttl)
				needLog = append(needLog, x)
			}
		}
	}
	r.rt.Stats.Sessions.InMemory.Add(uint64(renewed))
	return needLog
}

// renewLogged commits renewals, and answers them if they are known to be applied. It waits for the
// entry even if ctx ends, because none of the sessions may expire until then.
func (r *sessionTracker) renewLogged(ctx context.Context, renewals []*renewal) {
	op, resizes := &fsmpb.Renew{}, slices.ContainsFunc(renewals, func(x *renewal) bool { return x.ttl != 0 })
	for _, x := range renewals {
		op.Ids = append(op.Ids, uint64(x.id))
		if resizes {
			s, _ := r.owner.Machine().Session(x.id)
			op.Ttls, op.Heard = append(op.Ttls, int64(x.logged)), append(op.Heard, uint64(s.Heard))
		}
	}
	res, err := r.owner.Submit(context.WithoutCancel(ctx), &fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: op}})
	r.rt.Stats.Sessions.Logged.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	ok := err == nil && res.GetStatus() == fsmpb.Result_OK && len(res.GetExists()) == len(renewals)
	for k, x := range renewals {
		s := r.m[x.id]
		if s != nil {
			s.Renewing = false
		}
		switch {
		case !ok:
		case s == nil || !res.GetExists()[k]:
			x.answer = wire.RenewReply_GONE
		default:
			r.grantLocked(s, x, owner.InLog, now)
			r.scheduleLocked(s) // The session is now hot, so its next check comes sooner.
		}
	}
}

// releaseCheckpoints returns the idle-time checkpoints that a release carries. If there are too
// many sessions, it picks those that have been idle longest. An omitted session expires later, by
// at most its idle time under this owner.
func (r *sessionTracker) releaseCheckpoints() []*fsmpb.Checkpoint_Silence {
	ids := r.longestIdle(maxReleaseCheckpoints)
	// Read this before measuring any idle time, so that a later renewal invalidates the checkpoint.
	heard := r.lastLogged(ids)
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	out := make([]*fsmpb.Checkpoint_Silence, 0, len(ids))
	for i, id := range ids {
		// A renewal in flight may reach the log before the release.
		if s := r.m[id]; s != nil && !s.Renewing {
			out = append(out, idleCheckpoint(s, heard[i], now))
		}
	}
	return out
}

// longestIdle returns up to n sessions that have been idle longest.
func (r *sessionTracker) longestIdle(n int) []fsm.Token {
	type renewed struct {
		at time.Duration
		id fsm.Token
	}
	r.mu.Lock()
	all := make([]renewed, 0, len(r.m))
	for id, s := range r.m {
		all = append(all, renewed{s.Renewed, id})
	}
	r.mu.Unlock()
	if len(all) > n {
		slices.SortFunc(all, func(a, b renewed) int { return cmp.Compare(a.at, b.at) })
		all = all[:n]
	}
	ids := make([]fsm.Token, len(all))
	for i, s := range all {
		ids[i] = s.id
	}
	return ids
}

// idleCheckpoint returns a checkpoint of the session's idle time as of now. The checkpoint names
// the session's last activity in the log, which the caller must have read earlier. The state
// machine rejects the checkpoint if a renewal reaches the log between that read and the checkpoint.
func idleCheckpoint(s *trackedSession, heard fsm.Token, now time.Duration) *fsmpb.Checkpoint_Silence {
	return &fsmpb.Checkpoint_Silence{Id: uint64(s.id), Silence: int64(owner.Silence(s.Session, now)), Heard: uint64(heard)}
}
