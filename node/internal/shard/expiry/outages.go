package expiry

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// maxReprieve limits how long sessions are kept after an outage. Their holders have lost them, but
// may still have to record finished jobs, which would otherwise run again.
const maxReprieve = 10 * time.Second

// reprieveEnd returns until when a silent session is kept after an outage that ended at recovered. The owner
// recalls such a session, so that repeated outages cannot keep it alive.
func reprieveEnd(recovered time.Duration, s fsm.Session) time.Duration {
	if recovered == 0 || !takesPromises(s) {
		return 0
	}
	return recovered + min(s.TTL*4/5, maxReprieve)
}

// Outages records when a replica last got a leader after a long time without. The zero value is ready, and
// safe for concurrent use.
type Outages struct {
	mu             sync.Mutex    // guards the fields below
	led, recovered time.Duration // since boot
}

// Led records that the replica has a leader. A gap of more than failover between calls is an outage.
func (o *Outages) Led(now, failover time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.led != 0 && now-o.led > failover {
		o.recovered = now
	}
	o.led = max(o.led, now)
}

// Recovered returns when the last outage ended.
func (o *Outages) Recovered() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.recovered
}
