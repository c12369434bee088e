package expiry

import (
	"sync"
	"time"
)

// maxReprieve limits how long sessions are kept after an outage. Their holders have lost them, but
// may still have to record finished jobs, which would otherwise run again.
const maxReprieve = 10 * time.Second

// Outages records when a replica last got a leader after a long time without. An outage that soon
// follows another does not count, or repeated outages would keep a dead session alive. The zero value
// is ready, and safe for concurrent use.
type Outages struct {
	mu             sync.Mutex    // guards the fields below
	led, recovered time.Duration // since boot
	ignoreFor      time.Duration // time with a leader that must pass before the next outage counts
}

// Led records that the replica has a leader. A gap of more than election between calls is an outage.
func (o *Outages) Led(now, election time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch gap := now - o.led; {
	case o.led == 0: // A start counts as contact already.
	case gap <= election:
		o.ignoreFor -= gap
	case o.ignoreFor <= 0:
		o.recovered, o.ignoreFor = now, 2*maxReprieve
	}
	o.led = max(o.led, now)
}

// Recovered returns when the last outage ended.
func (o *Outages) Recovered() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.recovered
}
