package shard

import (
	"math"
	"sync/atomic"
	"time"
)

// forever is the end of claim suppression on a node that is leaving.
const forever time.Duration = math.MaxInt64

// suppression keeps a node from claiming a shard that it is handing over.
type suppression struct {
	until     atomic.Int64 // end of the suppression, as time since boot
	handovers atomic.Int32 // number of handovers in progress
}

// suppressUntil suppresses claims until the given time since boot. It never shortens a suppression.
func (r *suppression) suppressUntil(until time.Duration) {
	for {
		was := r.until.Load()
		if int64(until) <= was || r.until.CompareAndSwap(was, int64(until)) {
			return
		}
	}
}

// lift lifts the suppression, unless the node is leaving.
func (r *suppression) lift() {
	if was := r.until.Load(); was != int64(forever) {
		r.until.CompareAndSwap(was, 0)
	}
}

func (r *suppression) active(now time.Duration) bool { return now < time.Duration(r.until.Load()) }

// leaving reports whether the node is leaving.
func (r *suppression) leaving() bool { return r.until.Load() == int64(forever) }

// leavingWithoutHandover reports whether the node is leaving and no handover in progress will
// transfer the leadership.
func (r *suppression) leavingWithoutHandover() bool { return r.leaving() && r.handovers.Load() == 0 }
