package waiters

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
)

// claimantAges records when an owner first learned of each grant and waiter. The owner learns of
// them shortly after they enter the state machine.
type claimantAges struct {
	mu sync.Mutex // guards m
	m  map[fsm.Token]map[uint64]claimantAge
}

type claimantAge struct {
	since        time.Duration
	granted      bool // since is the time of the grant, not the start of the wait
	acknowledged bool // the holder has acknowledged the grant
}

func (a *claimantAges) init() { a.m = map[fsm.Token]map[uint64]claimantAge{} }

// record records that an operation was queued or granted. The news that an operation was queued can
// arrive after its grant, in which case the grant's time is kept.
func (a *claimantAges) record(k waitKey, granted bool, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	bySeq := a.sessionLocked(k.session)
	if x := bySeq[k.seq]; granted || !x.granted {
		bySeq[k.seq] = claimantAge{now, granted, x.acknowledged}
	}
}

// acknowledge records that the holder acknowledged a grant. It is called before the holder uses the
// grant, possibly before the grant itself has been recorded.
func (a *claimantAges) acknowledge(k waitKey, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	bySeq := a.sessionLocked(k.session)
	x := bySeq[k.seq]
	if !x.granted {
		x.since = now
	}
	bySeq[k.seq] = claimantAge{x.since, true, true}
}

func (a *claimantAges) sessionLocked(s fsm.Token) map[uint64]claimantAge {
	bySeq := a.m[s]
	if bySeq == nil {
		bySeq = map[uint64]claimantAge{}
		a.m[s] = bySeq
	}
	return bySeq
}

// isAcknowledged reports whether the holder has acknowledged a grant.
func (a *claimantAges) isAcknowledged(k waitKey) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.m[k.session][k.seq].acknowledged
}

func (a *claimantAges) forget(k waitKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	bySeq := a.m[k.session]
	delete(bySeq, k.seq)
	if len(bySeq) == 0 {
		delete(a.m, k.session)
	}
}

func (a *claimantAges) forgetSession(s fsm.Token) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.m, s)
}

// since returns when the owner first learned that k was granted or, if granted is false, queued. It
// returns def if the time is unknown.
func (a *claimantAges) since(k waitKey, granted bool, def time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x, ok := a.m[k.session][k.seq]; ok && x.granted == granted {
		return x.since
	}
	return def
}

// age returns how long a claimant has been holding or waiting at now, as far as this owner knows.
func (tab *Table) age(c fsm.Claimant, now time.Duration) time.Duration {
	since := tab.since
	// A ticket is a claimant's position in the lock's queue.
	// Tokens and tickets come from one counter, so the claimant arrived under this ownership. If
	// its time has not been recorded yet, it arrived a moment ago.
	if max(c.Token, c.Ticket) > tab.token {
		since = now
	}
	return max(now-tab.ages.since(waitKey{c.Session, c.Seq}, c.Token != 0, since), 0)
}

// NoteResults records since when operations have been waiting for locks, which grants are now
// being reported to their holders, and which nodes have won or lost a swap.
func (tab *Table) NoteResults(ops []commit.Op, results []*fsmpb.Result) {
	for i, r := range results {
		op := ops[i].Op
		switch {
		case op.GetLock() != nil && r.GetStatus() == fsmpb.Result_QUEUED:
			k := waitKey{fsm.Token(op.GetSession()), op.GetSeq()}
			tab.ages.record(k, false, tab.clock.Now())
			// The same entry completed the job.
			if now, ok := tab.machine().Result(k.session, k.seq); ok && now.GetStatus() == fsmpb.Result_DONE {
				tab.ages.forget(k)
			}
		case op.GetLock().GetGrace() > 0 && r.GetStatus() == fsmpb.Result_OK:
			// The grant may go to a waiter whose earlier replies were lost.
			tab.ages.acknowledge(waitKey{fsm.Token(op.GetSession()), op.GetSeq()}, tab.clock.Now())
		case op.GetCancelLock() != nil:
			tab.ages.forget(waitKey{fsm.Token(op.GetSession()), op.GetCancelLock().GetSeq()})
		case op.GetCompareAndSwap() != nil:
			tab.Turns.noteSwap(tab.machine(), op, r.GetStatus())
		}
	}
}
