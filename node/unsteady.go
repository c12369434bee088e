package node

import (
	"sync"
	"time"
)

const (
	unsteadyFirst = time.Minute
	unsteadyLast  = 10 * time.Minute
)

// unsteady records that a node has lost ownerships through expired leases. For a period that grows
// with each loss, other nodes do not hand it shards merely to balance the load, because a flapping
// node would interrupt its shards each time. The record does not survive a restart.
type unsteady struct {
	mu    sync.Mutex // guards the fields below
	until time.Duration
	pause time.Duration // length of the current period, counted from the last loss
}

// lapsed records that a lease expired at now. Leases of other shards that expire at about the same
// time have the same cause and count as one loss.
func (u *unsteady) lapsed(now time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pause > 0 && now < u.until-u.pause+settle {
		return
	}
	if now > u.until+unsteadyLast {
		u.pause = 0
	}
	u.pause = min(max(2*u.pause, unsteadyFirst), unsteadyLast)
	u.until = now + u.pause
}

func (u *unsteady) is(now time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return now < u.until
}

// repeats reports whether the node is flapping after more than one loss. Such a node also hands its
// shards over to a stable node that is otherwise as good.
func (u *unsteady) repeats(now time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return now < u.until && u.pause > unsteadyFirst
}
