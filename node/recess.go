package node

import (
	"math"
	"sync/atomic"
	"time"
)

// forever is the end of claim suppression on a node that is leaving.
const forever time.Duration = math.MaxInt64

// recess keeps a node from claiming a shard that it is handing over.
type recess struct {
	until   atomic.Int64 // end of the suppression, as time since boot
	handing atomic.Int32 // number of handovers in progress
}

// begin suppresses claims until the given time since boot. It never shortens a suppression.
func (r *recess) begin(until time.Duration) {
	for {
		was := r.until.Load()
		if int64(until) <= was || r.until.CompareAndSwap(was, int64(until)) {
			return
		}
	}
}

// end lifts the suppression, unless the node is leaving.
func (r *recess) end() {
	if was := r.until.Load(); was != int64(forever) {
		r.until.CompareAndSwap(was, 0)
	}
}

func (r *recess) on(now time.Duration) bool { return now < time.Duration(r.until.Load()) }

// leaves reports whether the node is leaving.
func (r *recess) leaves() bool { return r.until.Load() == int64(forever) }

// stray reports whether the node is leaving and no handover in progress will transfer the
// leadership.
func (r *recess) stray() bool { return r.leaves() && r.handing.Load() == 0 }
