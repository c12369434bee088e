package shard

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/base/timing"
)

// Delays that keep an ownership from moving back and forth.
const (
	// StableFor is how long a target must have been alive, and a shard owned, before the shard
	// moves.
	StableFor = 2 * time.Second
	// RetryMove and MaxRetryMove bound the backoff after failed handovers.
	RetryMove    = 10 * time.Second
	MaxRetryMove = 5 * time.Minute
)

const (
	minFlapPeriod = time.Minute
	maxFlapPeriod = 10 * time.Minute
)

// flapDetector records that a node has lost ownerships through expired leases. For a period that
// grows with each loss, other nodes do not hand it shards merely to balance the load, because a
// flapping node would interrupt its shards each time. The record does not survive a restart.
//
// The verdict of package fitness is not enough, because it needs two stalls within two minutes. With
// recurring pauses or partitions, the shards would return to the node in between, and move two to five
// times as often.
type flapDetector struct {
	mu     sync.Mutex // guards the fields below
	until  time.Duration
	lease  time.Duration // length of the lease that expired last
	period time.Duration // length of the current period, counted from the last loss
}

// recordExpiry records that a lease expired at now. Leases of other shards that expire at about the
// same time have the same cause and count as one loss.
func (u *flapDetector) recordExpiry(now, lease time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lease = lease
	if u.period > 0 && now < u.until-u.period+StableFor {
		return
	}
	if now > u.until+maxFlapPeriod {
		u.period = 0
	}
	u.period = syncx.Backoff(u.period, minFlapPeriod, maxFlapPeriod)
	u.until = now + u.period
}

// recent reports whether the node is flapping. Once leases have grown longer, the earlier expiries are
// taken to have had a cause that all nodes share, and the balance is restored at once. A busy cluster
// waits instead, because its handovers are slow and its load may pass.
func (u *flapDetector) recent(now time.Duration, t *timing.Timings) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.period > 0 && t.Lease > u.lease {
		return t.Shared.Busy() && now < u.until-u.period+maxFlapPeriod
	}
	return now < u.until
}
