package node

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Limits on the work done at once, so that a shard with very many sessions stalls neither its log
// nor other renewals.
const (
	maxLook = 1024 // sessions examined per acquisition of the mutex
	// The number of sessions that one operation renews, checkpoints or ends, and that one entry
	// opens. It takes the state machine a millisecond or two.
	maxMany = 256
	// The number of idle times that a release records. The release must be applied within its
	// timeout.
	maxReleased = 1024
)

// renewals is an owner's in-memory view of the shard's sessions: when each was last renewed and
// which must expire. The mutex is never held while waiting for the state machine, because a stalled
// disk must not block renewals.
type renewals struct {
	o *ownership

	mu     sync.Mutex // guards the fields below
	m      map[fsm.Token]*tracked
	agenda agenda[*tracked] // all sessions except those whose expiry was proposed
	late   time.Duration    // total time by which the expiry loop has run late
}

// tracked is a session, together with the expiry loop's total lateness at its last renewal.
// Lateness that accrued since then postpones the session's deadline.
type tracked struct {
	timing
	owner.Session
	id   fsm.Token
	late time.Duration
}

func (r *renewals) init(o *ownership) {
	r.o, r.m = o, map[fsm.Token]*tracked{}
}

// adopt starts tracking the sessions that existed at the claim.
func (r *renewals) adopt(m *fsm.Machine, now time.Duration) {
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

func (r *renewals) addLocked(s fsm.Session, now time.Duration) {
	x := &tracked{Session: owner.Adopted(s.TTL, s.Silence, now), id: s.ID, late: r.late}
	x.Hot = s.Hot
	r.m[s.ID] = x
	r.placeLocked(x)
}

// placeLocked schedules or reschedules the session's next check. A check that comes too early is
// harmless.
func (r *renewals) placeLocked(x *tracked) { r.agenda.put(x, owner.NextLook(x.Session, r.late-x.late)) }

// opened starts tracking a session that was opened under this ownership.
func (r *renewals) opened(m *fsm.Machine, id fsm.Token) {
	s, ok := m.Session(id)
	if !ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.m[id] == nil {
		r.addLocked(s, r.o.l.now())
	}
}

func (r *renewals) forget(id fsm.Token) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.m[id]; x != nil {
		r.agenda.remove(x)
		delete(r.m, id)
	}
}

// heardSince reports whether the session exists and was renewed at or after the given time.
func (r *renewals) heardSince(id fsm.Token, at time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.m[id]
	return s != nil && s.Renewed >= at
}

// renew renews sessions. Hot sessions, which have a renewal under the current token in the log, are
// renewed in memory. The others are renewed through the log, one entry after another.
func (r *renewals) renew(ctx context.Context, ids []fsm.Token) []wire.RenewReply_Answer {
	answers := make([]wire.RenewReply_Answer, len(ids))
	var at []int // indexes of the sessions that need the log
	for from := 0; from < len(ids); from += maxLook {
		to := min(from+maxLook, len(ids))
		for _, i := range r.renewInMemory(ids[from:to], answers[from:to]) {
			at = append(at, from+i)
		}
	}
	for some := range slices.Chunk(at, maxMany) {
		logged := make([]uint64, len(some))
		for k, i := range some {
			logged[k] = uint64(ids[i])
		}
		for k, exists := range r.renewLogged(ctx, logged) {
			if answers[some[k]] = wire.RenewReply_GONE; exists {
				answers[some[k]] = wire.RenewReply_RENEWED
			}
		}
	}
	return answers
}

// renewInMemory answers the renewals that need no log entry. It marks the sessions that must be
// renewed through the log and returns their indexes.
func (r *renewals) renewInMemory(ids []fsm.Token, answers []wire.RenewReply_Answer) (logged []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.o.l.now()
	good := r.o.lease.Good(now) && !r.o.leaving.Load()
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
			s.Session, s.late = owner.AfterRenewal(s.Session, owner.InMemory, now), r.late
			answers[i] = wire.RenewReply_RENEWED
			renewed++
		case owner.InLog:
			if !s.Renewing {
				s.Renewing = true
				logged = append(logged, i)
			}
		}
	}
	r.o.l.g.n.stats.sessions.inMemory.Add(uint64(renewed))
	return logged
}

// renewLogged commits a renewal and reports for each session whether it exists. It returns nil if
// the renewal is not known to be applied. It waits for the entry even if ctx ends, because none of
// the sessions may expire until then.
func (r *renewals) renewLogged(ctx context.Context, ids []uint64) []bool {
	res, err := r.o.submit(context.WithoutCancel(ctx), &fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: ids}}})
	r.o.l.g.n.stats.sessions.logged.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.o.l.now()
	ok := err == nil && res.GetStatus() == fsmpb.Result_OK && len(res.GetExists()) == len(ids)
	for k, id := range ids {
		s := r.m[fsm.Token(id)]
		if s == nil {
			continue
		}
		s.Renewing = false
		if ok && res.GetExists()[k] {
			s.Session, s.late = owner.AfterRenewal(s.Session, owner.InLog, now), r.late
			r.placeLocked(s) // The session is now hot, so its next check comes sooner.
		}
	}
	if !ok {
		return nil
	}
	return res.GetExists()
}

// silences returns the idle-time checkpoints that a release carries. If there are too many
// sessions, it picks those that have been idle longest. An omitted session expires later, by at
// most its idle time under this owner.
func (r *renewals) silences() []*fsmpb.Checkpoint_Silence {
	ids := r.longest(maxReleased)
	// Read this before measuring any idle time, so that a later renewal invalidates the checkpoint.
	heard := r.heard(ids)
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.o.l.now()
	out := make([]*fsmpb.Checkpoint_Silence, 0, len(ids))
	for i, id := range ids {
		// A renewal in flight may reach the log before the release.
		if s := r.m[id]; s != nil && !s.Renewing {
			out = append(out, silence(s, heard[i], now))
		}
	}
	return out
}

// longest returns up to n sessions that have been idle longest.
func (r *renewals) longest(n int) []fsm.Token {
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

// silence returns a checkpoint of the session's idle time as of now. The checkpoint names the
// session's last activity in the log, which the caller must have read earlier. The state machine
// rejects the checkpoint if a renewal reaches the log between that read and the checkpoint.
func silence(s *tracked, heard fsm.Token, now time.Duration) *fsmpb.Checkpoint_Silence {
	return &fsmpb.Checkpoint_Silence{Id: uint64(s.id), Silence: int64(owner.Silence(s.Session, now)), Heard: uint64(heard)}
}
