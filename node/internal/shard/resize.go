package shard

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// leaseLength says how far a confirmation extends a lease. See owner.ResizeLease.
type leaseLength struct {
	mu        sync.Mutex // guards the fields below, and is held while the lease is extended
	trusted   time.Duration
	confirmed time.Duration // when the latest successful confirmation began
}

func (l *leaseLength) get() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.trusted
}

func (l *leaseLength) set(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trusted = d
}

// extend extends the lease after a confirmation that began at t0.
func (o *Ownership) extend(t0 time.Duration) bool {
	o.length.mu.Lock()
	defer o.length.mu.Unlock()
	o.length.confirmed = max(o.length.confirmed, t0)
	return o.lease.Extend(o.rt.Clock.Now(), owner.LeaseUntil(t0, o.length.trusted))
}

// planLease prepares a claim that keeps the token, and returns the lease that the claim must name.
func (o *Ownership) planLease(want time.Duration) (recorded time.Duration) {
	l := &o.length
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trusted, recorded = owner.ResizeLease(l.trusted, want, o.lease.Deadline(), l.confirmed)
	o.expiryTimer.SetLength(l.trusted)
	return recorded
}

// needsResize reports whether this node owns the shard under a lease that does not suit the
// conditions.
func (rep *Replica) needsResize() bool {
	o, want := rep.local.Serving(), rep.rt.Timing().Lease
	return o != nil && (o.length.get() != want || o.Machine().LastClaim().Lease != want)
}

// resize changes the length of the lease by a claim that keeps the token. A shorter lease waits until
// the longer one has run down. After a failure, the next poll tries again.
func (o *Ownership) resize() {
	if want := o.rt.Timing().Lease; o.planLease(want) == want {
		_ = o.keepToken(o.ctx, o.term.Load(), want)
	}
}

// outgrown reports whether a new ownership would probably expire at once, because delays are rising
// faster than the timeouts. took is the duration of its claim. Another claim then costs less than
// callbacks that start and are cancelled again.
func (rep *Replica) outgrown(lease, took time.Duration) bool {
	const adaptation = 5 * time.Second // from a sudden load until the timeouts have followed
	if took < lease/2 || lease >= min(rep.rt.Config.Ceilings.Lease, rep.rt.Config.Ceilings.Election*8/10) || rep.suppression.active(rep.now()) {
		return false
	}
	last := rep.ownership.Load()
	return rep.rt.Timing().Lease > lease || last != nil && last.EndedFor() < adaptation
}
