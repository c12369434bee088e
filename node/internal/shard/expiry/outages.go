package expiry

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// maxOutageExtension limits how long sessions are kept after an outage. Their holders have lost them, but
// may still have to record finished jobs, which would otherwise run again.
const maxOutageExtension = 10 * time.Second

// An Outage is a time in which a replica had no leader. It ends only when a leader has claimed the shard,
// but the wait for that claim is not part of its length, because the voters can make promises meanwhile.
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

// Outages records a replica's last outage. It is safe for concurrent use.
type Outages struct {
	mu   sync.Mutex    // guards the fields below
	led  time.Duration // the last call of SawLeader, or the replica's start
	last Outage
	open bool // no leader has claimed the shard since the last outage began
}

// NewOutages returns the record of a replica that starts at now. The time until its first leader counts as
// an outage, because a restarted voter can make no promises before then.
func NewOutages(now time.Duration) *Outages { return &Outages{led: now} }

// StartedAsFollower must precede the first call of SawLeader if that leader is another replica. A wait
// that a failover with a repeated election explains is then no outage. A longer wait counts in full, as it
// does for the leader, because this replica may take over before the leader has recorded any extension.
func (o *Outages) StartedAsFollower(now, failover time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now-o.led <= 3*failover {
		o.led = now
	}
}

// SawLeader records that the replica has a leader, and whether that leader has claimed the shard. A gap of
// more than failover between calls is an outage.
func (o *Outages) SawLeader(now, failover time.Duration, claimed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if length := now - o.led; length > failover {
		if o.led-o.last.end <= 2*failover { // The leader in between may have had no time to extend sessions.
			length = max(length, o.last.length)
		}
		o.last.length, o.open = length, true
	}
	o.led = max(o.led, now)
	if o.open {
		o.last.end, o.open = o.led, !claimed
	}
}

// Last returns the last outage, or zero.
func (o *Outages) Last() Outage {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last
}
