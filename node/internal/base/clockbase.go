package base

import (
	"math"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// MaxBase limits the number above which the tokens and revisions of a shard begin. It leaves the shard
// 2^58 numbers.
const MaxBase = math.MaxInt64 - 1<<58

// OnClock returns the token or revision that corresponds to a date: its nanoseconds, counted from the
// start of era 1. No shard uses a number every nanosecond, so a shard stays behind the clock.
func OnClock(t time.Time) uint64 {
	since := min(max(t.Sub(time.Unix(0, 0)), 0), MaxBase)
	return uint64(fsm.FirstToken(1)) + uint64(since)
}
