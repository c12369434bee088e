package expiry

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// maxReprieve limits how long sessions are kept after an outage. Their holders have lost them, but
// may still have to record finished jobs, which would otherwise run again.
const maxReprieve = 10 * time.Second

// An Outage is a time in which a replica had no leader.
type Outage struct{ end, length time.Duration }

// reprieveEnd returns until when a silent session is kept after the outage. The owner recalls such a
// session, so that repeated outages cannot keep it alive.
func (o Outage) reprieveEnd(s fsm.Session) time.Duration {
	// A holder survives three quarters of a TTL without a quorum, but a replica notices an outage late.
	if o.length <= s.TTL*2/5 || !takesPromises(s) {
		return 0
	}
	return o.end + min(s.TTL*4/5, maxReprieve)
}

// Outages records when a replica last got a leader after a long time without. The zero value is ready, and
// safe for concurrent use.
type Outages struct {
	mu   sync.Mutex    // guards the fields below
	led  time.Duration // since boot
	last Outage
}

// Led records that the replica has a leader. A gap of more than failover between calls is an outage.
func (o *Outages) Led(now, failover time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.led != 0 && now-o.led > failover {
		o.last = Outage{end: now, length: now - o.led}
	}
	o.led = max(o.led, now)
}

// Last returns the last outage, or zero.
func (o *Outages) Last() Outage {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last
}
