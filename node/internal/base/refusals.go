package base

import (
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// refusalPeriod is the time without a refusal after which an overload is over.
const refusalPeriod = 5 * time.Second

// Refusals counts the calls that a node has refused because too many were in progress. The zero
// value is ready to use.
type Refusals struct {
	// Changed is notified when the result of Recent changes.
	Changed syncx.Notifier

	total  atomic.Uint64
	recent atomic.Bool
}

// Add counts a refusal.
func (r *Refusals) Add() {
	total := r.total.Add(1)
	if !r.recent.Load() && r.recent.CompareAndSwap(false, true) {
		r.Changed.Notify()
		r.awaitEnd(total)
	}
}

func (r *Refusals) awaitEnd(before uint64) {
	time.AfterFunc(refusalPeriod, func() {
		if total := r.Total(); total != before {
			r.awaitEnd(total)
			return
		}
		r.recent.Store(false)
		r.Changed.Notify()
	})
}

// Total returns the number of refusals.
func (r *Refusals) Total() uint64 { return r.total.Load() }

// Recent reports whether a call was refused in the last five to ten seconds.
func (r *Refusals) Recent() bool { return r.recent.Load() }
