package task

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/roster"
)

// maxPlaceWait is how long a stop waits for the next claim under Options.MaxStarting.
const maxPlaceWait = time.Minute

// handOver leaves if another worker stays. Otherwise this worker serves until Node.Shutdown.
func (w *worker) handOver(ctx context.Context) error {
	if !w.offerKeys(ctx) {
		return nil
	}
	return w.leave(ctx)
}

// shutdown waits only briefly for preparations, because the later steps of Node.Shutdown need time
// too.
func (w *worker) shutdown(ctx context.Context) error {
	offering, cancel := context.WithTimeout(ctx, w.stopTimes().total()+w.n.DrainTimeout())
	defer cancel()
	w.offerKeys(offering)
	return w.leave(ctx)
}

// offerKeys waits until other workers have claimed this worker's keys, for as long as the deadline
// of ctx allows. It returns false if no other worker stays.
func (w *worker) offerKeys(ctx context.Context) bool {
	w.member.BeginLeaving()
	if !roster.AnyStays(ctx, w.n, w.plan.registrations(), registration.stays) {
		return false
	}
	session := w.member.Session()
	if session == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(session.Context(ctx), w.claimTime(ctx))
	defer cancel()
	stalled := time.AfterFunc(w.claimPatience(), cancel)
	defer stalled.Stop()
	for last := 0; w.plan.anyStays(); {
		changed := w.plan.changed.Next()
		held := w.plan.heldBy(w.n.ID())
		if held < last {
			stalled.Reset(w.claimPatience())
		}
		last = held
		if held == 0 || !syncx.SleepOrWake(ctx, changed, retryInterval) {
			return true
		}
	}
	return false
}

// claimTime returns how long a stop may wait for other workers to claim the keys. It leaves the
// tasks their time to stop, but takes a quarter of a deadline that is too short for both.
func (w *worker) claimTime(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return syncx.Never
	}
	left := time.Until(deadline)
	return max(left-w.stopTimes().total(), left/4)
}

// claimPatience returns how long a stop waits while no key is claimed.
func (w *worker) claimPatience() time.Duration {
	switch {
	case w.opts.Prepare != nil:
		return syncx.Never
	case w.opts.MaxStarting > 0:
		return max(w.n.DrainTimeout(), maxPlaceWait)
	}
	return w.n.DrainTimeout()
}

// leave stops the remaining tasks and ends the registration, upon which their keys move unprepared.
// The node then waits for the leftovers.
func (w *worker) leave(ctx context.Context) error {
	w.quit(node.ErrHandedOver)
	return syncx.Await(ctx, w.finished.Done())
}

// checkDrained returns nil once the worker has no task.
func (w *worker) checkDrained() error {
	count := 0
	for _, h := range w.allHolders() {
		count += len(h.allSupervisors())
	}
	if count == 0 {
		return nil
	}
	return fmt.Errorf("this node still has %d tasks of set %q: they are moving, or no other node runs the set", count, w.name)
}
