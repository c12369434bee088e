package expiry

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// maxOutageExtension limits how long sessions are kept after an outage. Their holders have lost them, but
// may still have to record finished jobs, which would otherwise run again.
const maxOutageExtension = 10 * time.Second

// An Outage is a time in which a replica knew of no owner.
type Outage struct{ end, length time.Duration }

// extensionEnd returns until when a session that nobody renews is kept after the outage. The owner recalls
// such a session, and a recalled session gets no extension, so repeated outages cannot keep it alive.
func (o Outage) extensionEnd(s fsm.Session) time.Duration {
	// A holder survives three quarters of a TTL without a quorum, but a replica notices an outage late.
	if o.length <= s.TTL*2/5 || !takesPromises(s) {
		return 0
	}
	return o.end + min(s.TTL*4/5, maxOutageExtension)
}

// Outages records when a replica last saw an owner after a long time without. It is safe for concurrent
// use.
type Outages struct {
	mu    sync.Mutex    // guards the fields below
	owned time.Duration // the last call of SawOwner, or the replica's start
	last  Outage
}

// NewOutages returns the record of a replica that starts at now. The time until its first owner counts as
// an outage, because a restarted voter can make no promises before then.
func NewOutages(now time.Duration) *Outages { return &Outages{owned: now} }

// SawOwner records that the replica's leader has claimed the shard. A gap of more than failover between
// calls is an outage.
func (o *Outages) SawOwner(now, failover time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if length := now - o.owned; length > failover {
		if o.owned-o.last.end <= 2*failover { // The owner in between may have had no time to extend sessions.
			length = max(length, o.last.length)
		}
		o.last = Outage{end: now, length: length}
	}
	o.owned = max(o.owned, now)
}

// Last returns the last outage, or zero.
func (o *Outages) Last() Outage {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last
}
