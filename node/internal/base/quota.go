package base

import (
	"fmt"
	"sync/atomic"
)

// ErrOverloaded means that a call was rejected because of a limit. It also matches
// ErrNoQuorum, which callers that predate it take to mean "not done, try again later".
var ErrOverloaded error = overloaded{}

type overloaded struct{}

func (overloaded) Error() string { return "overloaded" }

func (overloaded) Is(target error) bool { return target == ErrNoQuorum }

// Limits on what one node has in progress with one shard. docs/limits.md lists them.
const (
	MaxPendingWrites = 100_000
	MaxPendingBytes  = 256 << 20
	MaxAcquisitions  = 60_000 // below the number of long polls that a peer serves
	MaxSessions      = 200_000
	MaxWatches       = 100_000
)

// Overloaded returns the error for a call that would exceed one of these limits.
func Overloaded(limit int, what string, shard uint64) error {
	return fmt.Errorf("%w: this node has reached its limit of %d %s in shard %d", ErrOverloaded, limit, what, shard)
}

// A Quota counts something that is in use. The zero value is ready.
type Quota struct{ used atomic.Int64 }

// Take adds n and returns true, unless that would exceed the limit.
func (q *Quota) Take(n, limit int) bool {
	if q.used.Add(int64(n)) > int64(limit) {
		q.Return(n)
		return false
	}
	return true
}

// Return undoes a successful Take.
func (q *Quota) Return(n int) { q.used.Add(-int64(n)) }
