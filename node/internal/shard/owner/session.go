package owner

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// A Session is what the owner keeps in memory of one session.
type Session struct {
	TTL      time.Duration // the longest time from Renewed for which the holder may trust the session
	Surplus  time.Duration // the TTL in the log of a hot session is at least this much longer
	Renewed  time.Duration // time of the last renewal here, or of adoption minus known silence
	Hot      bool          // renewed in the log under this token; no checkpoint proposed since
	Renewing bool          // a renewal is on its way through the log
	Expiring bool          // its end was proposed, whatever the outcome
}

// How says how a renewal is handled.
type How uint8

// The ways to handle a renewal.
const (
	Refuse How = iota // not now: the lease is invalid, or the session's end was proposed
	// No log entry: no other owner can exist, and the next counts from its claim.
	InMemory
	InLog // by a stamped entry, answered after it was applied
)

// Adopted returns a new owner's initial view of a session. silence is what the state machine knew
// when the claim was applied, at or before now. Every session is cold under a new token.
func Adopted(ttl, silence, now time.Duration) Session {
	return Session{TTL: ttl, Renewed: now - silence}
}

// SessionDeadline returns when the owner may propose the session's end. That is later than any
// deadline the holder may trust: the holder counts from before it sent its last accepted renewal,
// and the margin covers a slower clock.
func SessionDeadline(s Session) time.Duration { return s.Renewed + fsm.SessionLimit(s.TTL) }

// Renew decides how to handle a renewal, given whether the owner's lease is valid.
func Renew(s Session, leaseGood bool) How {
	switch {
	case s.Expiring || !leaseGood:
		return Refuse
	case s.Hot:
		return InMemory
	default:
		return InLog
	}
}

// AfterRenewal returns the session after a renewal that was accepted in memory at now, or applied
// from the log at now.
func AfterRenewal(s Session, how How, now time.Duration) Session {
	s.Renewed = max(s.Renewed, now)
	if how == InLog {
		s.Hot = true
	}
	return s
}

// Expires reports whether the session's end may be proposed at now. late is how long the owner's
// loop has been delayed since it adopted the session, because renewals may have waited unread for
// that long. A session does not expire while a renewal is going through the log, because the holder
// may still be told that it succeeded.
func Expires(s Session, now, late time.Duration) bool {
	return !s.Expiring && !s.Renewing && now >= SessionDeadline(s)+late
}

// Checkpoints reports whether the owner should log how long the session has been silent, so that a
// later owner does not restart the session's timer. That is due once, after half the TTL.
func Checkpoints(s Session, now time.Duration) bool {
	return s.Hot && !s.Expiring && now-s.Renewed >= s.TTL/2
}

// NextLook returns the earliest instant at which Checkpoints or Expires can return true, provided
// that the session is not renewed and nothing is proposed for it. The owner need not check the
// session before then. late is as for Expires.
func NextLook(s Session, late time.Duration) time.Duration {
	if s.Hot && !s.Expiring {
		return s.Renewed + s.TTL/2
	}
	return SessionDeadline(s) + late
}

// Checkpointing returns the session once a checkpoint has been proposed. From then on, renewals go
// through the log.
func Checkpointing(s Session) Session {
	s.Hot = false
	return s
}

// Silence returns a lower bound on how long the session has been silent at now. A checkpoint
// records this value.
func Silence(s Session, now time.Duration) time.Duration { return max(0, now-s.Renewed) }
