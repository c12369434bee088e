package owner

import "time"

// The length of a lease or a session can change while it is held. Two rules make that safe. A holder
// trusts a longer time only once the log has it. The log gets a shorter time only once that time,
// counted from the last confirmation, covers everything that the holder may still trust.

// ResizeLease plans a claim that keeps its token and asks for the lease want. The lease has so far
// been extended by length, is valid until deadline, and its last confirmation began at confirmed.
//
// From before the claim is proposed until it is accepted, confirmations extend the lease only by
// trusted. The claim must name the lease recorded.
func ResizeLease(length, want, deadline, confirmed time.Duration) (trusted, recorded time.Duration) {
	return min(length, want), max(want, deadline-confirmed)
}

// Asked returns the session as a renewal that asks for the TTL ttl finds it. The session is cold if
// the log needs a longer TTL, or may now get a shorter one.
func Asked(s Session, ttl time.Duration) Session {
	if logged := s.TTL + s.Surplus; ttl > logged || ttl < logged && s.TTL <= ttl {
		s.Hot = false
	}
	return s
}

// LoggedTTL returns the TTL that the entry of a renewal records, if the holder asks for ttl.
func LoggedTTL(s Session, ttl time.Duration) time.Duration { return max(ttl, s.TTL) }

// Granted is AfterRenewal for a renewal that grants the TTL ttl. The holder may still trust the rest
// of an earlier, longer TTL, whatever the order in which its requests have arrived.
func Granted(s Session, how How, ttl, now time.Duration) Session {
	logged := s.TTL + s.Surplus
	if how == InLog {
		logged = LoggedTTL(s, ttl)
	}
	passed := Silence(s, now) / 100 * 99 // at least, on the holder's clock
	s.TTL = max(ttl, s.TTL-passed)
	s.Surplus = logged - s.TTL
	return AfterRenewal(s, how, now)
}
