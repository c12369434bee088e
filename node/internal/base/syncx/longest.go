package syncx

import (
	"sync/atomic"
	"time"
)

// Longest keeps the longest duration since it was last read. The zero value is ready to use.
type Longest struct{ ns atomic.Int64 }

// Add records a duration, which counts as at least a nanosecond.
func (l *Longest) Add(d time.Duration) {
	for {
		was := l.ns.Load()
		if l.ns.CompareAndSwap(was, max(was, int64(d), 1)) {
			return
		}
	}
}

// Take returns the longest duration since the last call, or zero if none was added.
func (l *Longest) Take() time.Duration { return time.Duration(l.ns.Swap(0)) }
