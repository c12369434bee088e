package raft

import (
	"sync"
	"time"
)

// A catchUpSource says what a leader sends to a replica that lacks entries.
type catchUpSource int

const (
	fromLog   catchUpSource = iota // the entries
	fromState                      // the whole state
	notYet                         // nothing, until the replica's next response
	undecided                      // like notYet, and the caller must now compare the sizes and call decide
)

// A transferPhase says how far a leader has come in sending its state.
type transferPhase int

const (
	noTransfer transferPhase = iota
	comparing                // the sizes are being compared, and a snapshot is being recorded
	offering                 // the state is smaller, but dragonboat has not begun to send it
	streaming                // dragonboat is sending the state, which it does for one replica at a time
)

const (
	// firstIndex is the entry that an empty replica needs next.
	firstIndex = 1
	// phaseElections is how long a replica waits for a comparison or an offer, in election timeouts.
	phaseElections = 3
	// logElections is how long a decision for the log outlasts its last use, in election timeouts.
	logElections = 3
	// stateAttempts is how often in a row the state may fail to get through before the log is used.
	stateAttempts = 3
)

// A sourceChoice chooses the source for those replicas of one group that are far behind. Dragonboat
// does not say for whom it reads the log, so a replica is known by the next index that it needs.
//
// The choice affects only the cost. The log is used whenever the state does not get through.
type sourceChoice struct {
	election func() time.Duration

	mu        sync.Mutex // guards the fields below
	phase     transferPhase
	deadline  time.Time // of the phases comparing and offering
	subject   uint64    // the next index of the replica that those phases concern
	repeated  bool      // the comparison replaces an offer
	nextOffer time.Time
	failures  int // of streams, since the last decision for the log
	// Until logUntil, the log is sent to replicas that need logFrom or a later index.
	logFrom  uint64
	logUntil time.Time
}

// justChoseLog reports whether the log was chosen within the last election timeout, for a replica that
// needed next or an earlier index. Unlike choose, it does not prolong that decision.
func (c *sourceChoice) justChoseLog(next uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return next >= c.logFrom && time.Until(c.logUntil) > (logElections-1)*c.election()
}

// choose returns the source for a replica that needs the entries from next on.
func (c *sourceChoice) choose(next uint64) catchUpSource {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.phase == offering && now.After(c.deadline) {
		c.useLogLocked(c.subject, c.deadline)
	}
	switch {
	case next >= c.logFrom && now.Before(c.logUntil):
		c.logUntil = now.Add(logElections * c.election())
		return fromLog
	// If its last acknowledgements were lost, the replica needs a later entry than was compared, and
	// would never take the offer. The comparison is then repeated once.
	case c.phase == noTransfer, c.phase == offering && next > c.subject && !c.repeated:
		c.repeated = c.phase == offering
		c.subject = next
		c.enterLocked(comparing)
		return undecided
	case c.phase == offering && next <= c.subject && !now.Before(c.nextOffer):
		// Dragonboat may ignore an offer. If it gets two at once, it delays the second for ten ticks.
		c.nextOffer = now.Add(c.election() / 10)
		return fromState
	case next == firstIndex: // An empty replica does not vote, so no write waits for it.
		return notYet
	case c.phase != streaming && now.Before(c.deadline):
		return notYet
	}
	return fromLog
}

// decide ends a comparison with fromLog or fromState.
func (c *sourceChoice) decide(next uint64, s catchUpSource) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.phase != comparing || c.subject != next: // Another replica's transfer came in between.
	case s == fromState:
		c.enterLocked(offering)
	default:
		c.useLogLocked(next, time.Now())
	}
}

// beginStream records that the state is being sent, while the newest snapshot has the given index.
func (c *sourceChoice) beginStream(snapshot uint64) (end func(arrived bool)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase = streaming
	return func(arrived bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case arrived:
			// The receiver gets what was written meanwhile from the log, however much that is. In a
			// busy shard it might otherwise be sent one state after another.
			c.useLogLocked(snapshot+1, time.Now())
		case c.failures+1 < stateAttempts:
			c.failures++
			c.phase = noTransfer
		default:
			c.useLogLocked(firstIndex, time.Now())
		}
	}
}

func (c *sourceChoice) enterLocked(p transferPhase) {
	c.phase, c.deadline = p, time.Now().Add(phaseElections*c.election())
}

func (c *sourceChoice) useLogLocked(from uint64, since time.Time) {
	c.failures = 0
	c.phase, c.logFrom, c.logUntil = noTransfer, from, since.Add(logElections*c.election())
}
