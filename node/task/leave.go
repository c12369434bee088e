package task

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// hookIntoStops makes the worker give up its keys when its node stops, and makes a drain wait for
// them.
func (w *worker) hookIntoStops() (unhook func(), err error) {
	removeShutdown, err := w.n.OnShutdown(w.shutdown)
	if err != nil {
		return nil, err
	}
	removeHandOver, err := bridge.OnHandOver(w.n, w.handOver)
	if err != nil {
		removeShutdown()
		return nil, err
	}
	removeDrainCheck := w.n.AddDrainCheck(w.checkDrained)
	return func() {
		removeDrainCheck()
		removeHandOver()
		removeShutdown()
	}, nil
}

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
	w.leaving.Store(true)
	w.plan.changed.Notify() // The registration is now outdated.
	if !bridge.Departure(w.n).AnyStays(ctx, w.plan.staying()) {
		return false
	}
	session := w.session.Load()
	if session == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(session.Context(ctx), w.claimTime(ctx))
	defer cancel()
	for len(w.plan.staying()) > 0 {
		changed := w.plan.changed.Next()
		if w.plan.holds(w.hasNoKeysLocked) || !syncx.SleepOrWake(ctx, changed, retryInterval) {
			return true
		}
	}
	return false
}

func (w *worker) hasNoKeysLocked() bool { return w.plan.held[w.n.ID()] == 0 }

// claimTime returns how long a stop may wait for other workers to claim the keys. It leaves the
// tasks their time to stop, but takes a quarter of a deadline that is too short for both.
func (w *worker) claimTime(ctx context.Context) time.Duration {
	wait := syncx.Never
	if w.opts.Prepare == nil {
		wait = w.n.DrainTimeout()
	}
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		wait = min(wait, max(left-w.stopTimes().total(), left/4))
	}
	return wait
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
