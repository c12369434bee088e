package shard

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// Volatile is state that lives in the owner's memory and not in the log.
type Volatile interface {
	// HandOver passes the state of o on to the replica to, or to any replica if to is 0. It is called
	// after the callbacks have drained, while o still serves, and must return within seconds.
	HandOver(ctx context.Context, o *Ownership, to uint64)
}

// SetVolatile may be called only before a replica starts.
func (local *Local) SetVolatile(v Volatile) { local.volatile = v }

// Previous returns the token of the claim that this ownership replaced, or 0 if there was none. No
// other ownership has existed between the two.
func (o *Ownership) Previous() fsm.Token { return o.previous }

// GoodAt is Good for a caller that has just read the strict clock.
func (o *Ownership) GoodAt(now time.Duration) bool { return o.lease.Good(now) }
