package sweep

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// drainShare is the part of DrainTimeout that running calls get. The rest is for storing the position.
const drainShare = 0.8

// contexts has the contexts of the calls of one run.
type contexts struct {
	worker *worker
	hold   context.Context // ends at the start of a handover
	do     context.Context // ends with the hold, or shortly before a handover stops waiting
	wait   context.Context // is hold, but also ends at the next skip; nil without Wait
	// skipped is Control.Skipped as of the start of wait.
	skipped int64

	// Most calls are for the same round, and so share the contexts that have the value of RoundOf.
	round                  int64
	doInRound, waitInRound context.Context
}

func (c *contexts) init(hold context.Context, w *worker, p Part, wake chan struct{}) (stop func()) {
	lasting, cancel := context.WithCancelCause(context.WithoutCancel(hold))
	*c = contexts{worker: w, hold: hold, do: base.WithRecheck(lasting, p.Check, cancel)}
	unregister := context.AfterFunc(hold, func() { // Stops with the run.
		syncx.Wake(wake)
		if p.Check() == nil {
			syncx.Sleep(lasting, time.Duration(drainShare*float64(w.rt.Config.DrainTimeout)))
		}
		cancel(context.Cause(hold))
	})
	return func() {
		unregister()
		cancel(nil)
	}
}

// followSkips gives Wait a new context after a skip has ended the previous context. No Timeout ends a Wait that hangs.
func (c *contexts) followSkips(skipped int64) {
	if c.worker.Wait != nil && (c.wait == nil || skipped > c.skipped) {
		c.skipped = skipped
		c.wait = c.worker.control.untilSkip(c.hold, skipped)
		c.round = 0
	}
}

// in returns the contexts of Do and Wait for a round.
func (c *contexts) in(round int64) (do, wait context.Context) {
	if round != c.round {
		c.round = round
		c.doInRound = withRound(c.do, round)
		if c.wait != nil {
			c.waitInRound = withRound(c.wait, round)
		}
	}
	return c.doInRound, c.waitInRound
}
