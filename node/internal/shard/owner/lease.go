package owner

import (
	"sync/atomic"
	"time"
)

// ended is the lease word of a lease that has ended permanently.
const ended = -1

// LeaseUntil returns the deadline of a lease whose confirmation began at t0. The lease counts from
// the start of the confirmation, because the quorum may have answered at any instant since.
func LeaseUntil(t0, lease time.Duration) time.Duration { return t0 + lease }

// Extend returns the lease word that follows w when, at now, the lease is confirmed until the given
// deadline. An ended or expired lease stays ended, and a deadline never moves back.
func Extend(w int64, now, until time.Duration) int64 {
	if !Good(w, now) {
		return ended
	}
	return max(w, int64(until))
}

// Good reports whether the lease word w is valid at now.
func Good(w int64, now time.Duration) bool { return w != ended && int64(now) < w }

// A Lease holds a token's deadline and whether it has ended in one atomic word, so that a
// concurrent extension cannot revive an ended lease. The zero Lease is expired. A Lease is safe for
// concurrent use.
type Lease struct{ word atomic.Int64 }

// Start sets the first deadline. It is called once, before the lease is shared.
func (l *Lease) Start(until time.Duration) { l.word.Store(int64(until)) }

// Good reports whether the lease is valid at now. Once a lease has been seen expired it has ended,
// and an extension that read the clock earlier cannot revive it.
func (l *Lease) Good(now time.Duration) bool {
	for {
		w := l.word.Load()
		if Good(w, now) {
			return true
		}
		if w == ended || l.word.CompareAndSwap(w, ended) {
			return false
		}
	}
}

// Extend moves the deadline to until, unless the lease has ended or expired before now. It reports
// whether the lease is valid.
func (l *Lease) Extend(now, until time.Duration) bool {
	for {
		w := l.word.Load()
		next := Extend(w, now, until)
		if l.word.CompareAndSwap(w, next) {
			return next != ended
		}
	}
}

// End ends the lease permanently.
func (l *Lease) End() { l.word.Store(ended) }

// Deadline returns the instant until which the lease is valid. It is negative once the lease has
// ended.
func (l *Lease) Deadline() time.Duration { return time.Duration(l.word.Load()) }
