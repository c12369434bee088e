package expiry

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/commit"
	"github.com/oarlock/oarlock/node/internal/owner"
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
	holds *holdDeadlines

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

// renew renews sessions. Hot sessions, which have a renewal under the current token in the log, are
// renewed in memory. The others are renewed through the log. Their operations are all
// queued at once, so that requests complete in order instead of all at the end.
func (r *sessionTracker) renew(ctx context.Context, ids []fsm.Token) []wire.RenewReply_Answer {
	answers := make([]wire.RenewReply_Answer, len(ids))
	var needLog []int // indexes of the sessions that need the log
	for from := 0; from < len(ids); from += maxScanPerLock {
		to := min(from+maxScanPerLock, len(ids))
		for _, i := range r.renewInMemory(ids[from:to], answers[from:to]) {
			needLog = append(needLog, from+i)
		}
	}
	var wg sync.WaitGroup
	for batch := range slices.Chunk(needLog, commit.MaxSessions) {
		wg.Go(func() { // Stops when its entry has been applied or abandoned.
			logged := make([]uint64, len(batch))
			for k, i := range batch {
				logged[k] = uint64(ids[i])
			}
			for k, exists := range r.renewLogged(ctx, logged) {
				if answers[batch[k]] = wire.RenewReply_GONE; exists {
					answers[batch[k]] = wire.RenewReply_RENEWED
				}
			}
		})
	}
	wg.Wait()
	return answers
}

// renewInMemory answers the renewals that need no log entry. It marks the sessions that must be
// renewed through the log and returns their indexes.
func (r *sessionTracker) renewInMemory(ids []fsm.Token, answers []wire.RenewReply_Answer) (logged []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	good := r.lease.Good(now) && !r.owner.Leaving()
	renewed := 0
	for i, id := range ids {
		answers[i] = wire.RenewReply_BUSY
		if !good {
			answers[i] = wire.RenewReply_NOT_OWNER
		}
		s := r.m[id]
		if s == nil {
			if good {
				answers[i] = wire.RenewReply_GONE
			}
			continue
		}
		switch owner.Renew(s.Session, good) {
		case owner.InMemory:
			s.Session, s.latenessAtRenewal = owner.AfterRenewal(s.Session, owner.InMemory, now), r.totalLateness
			answers[i] = wire.RenewReply_RENEWED
			renewed++
		case owner.InLog:
			if !s.Renewing {
				s.Renewing = true
				logged = append(logged, i)
			}
		}
	}
	r.rt.Stats.Sessions.InMemory.Add(uint64(renewed))
	return logged
}

// renewLogged commits a renewal and reports for each session whether it exists. It returns nil if
// the renewal is not known to be applied. It waits for the entry even if ctx ends, because none of
// the sessions may expire until then.
func (r *sessionTracker) renewLogged(ctx context.Context, ids []uint64) []bool {
	res, err := r.owner.Submit(context.WithoutCancel(ctx), &fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: ids}}})
	r.rt.Stats.Sessions.Logged.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	ok := err == nil && res.GetStatus() == fsmpb.Result_OK && len(res.GetExists()) == len(ids)
	for k, id := range ids {
		s := r.m[fsm.Token(id)]
		if s == nil {
			continue
		}
		s.Renewing = false
		if ok && res.GetExists()[k] {
			s.Session, s.latenessAtRenewal = owner.AfterRenewal(s.Session, owner.InLog, now), r.totalLateness
			r.scheduleLocked(s) // The session is now hot, so its next check comes sooner.
		}
	}
	if !ok {
		return nil
	}
	return res.GetExists()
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
