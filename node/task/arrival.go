package task

import (
	"context"
	"errors"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/taskstore"
)

// maxClaims is how many keys a worker claims at a time. Each claim pauses its key, and the pauses
// would lengthen each other if hundreds began at once.
const maxClaims = 8

var errCannotClaim = errors.New("this node is leaving, or does not follow the key's shard")

// An arrivalState says how far a planned move to this node has come.
type arrivalState int

const (
	// preparing: the plan names this node as the next, and Options.Prepare has not returned.
	preparing arrivalState = iota
	// claiming: this node writes itself into the plan as the holder.
	claiming
	// arrived: the plan names this node as the holder. The arrival only keeps the context of Prepare.
	arrived
)

// An arrival is the planned move of one key to this node.
type arrival struct {
	state   arrivalState // guarded by arrivals.mu
	lastRun *run         // the latest run that may use what was prepared; guarded by arrivals.mu
	cancel  context.CancelFunc
}

type arrivals struct {
	preparing, claiming limit

	mu    sync.Mutex          // guards byKey
	byKey map[string]*arrival // nil once the worker has stopped
}

// followAssignment starts, stops or prepares a key as the plan says.
func (w *worker) followAssignment(key string) {
	if h := w.holderOf(key); h != nil {
		h.reconcile(key)
	}
	w.updateArrival(key)
}

func (w *worker) updateArrival(key string) {
	w.arrivals.mu.Lock()
	defer w.arrivals.mu.Unlock()
	assignment, self := w.plan.assignment(key), w.n.ID()
	switch a := w.arrivals.byKey[key]; {
	case a == nil:
	case assignment.Next == self && a.state != arrived:
		return
	case assignment.Holder == self && a.state != preparing:
		a.state = arrived
	default:
		w.endArrivalLocked(a)
		delete(w.arrivals.byKey, key)
	}
	if assignment.Next == self && w.arrivals.byKey != nil {
		ctx, cancel := context.WithCancel(context.WithoutCancel(w.life))
		a := &arrival{cancel: cancel}
		w.arrivals.byKey[key] = a
		w.background.Go(func() { // Stops with ctx, once Prepare has returned.
			defer w.claim(ctx, key, a) // Prepare may end the goroutine.
			w.prepare(ctx, key)
		})
	}
}

func (w *worker) endArrivals() {
	w.arrivals.mu.Lock()
	defer w.arrivals.mu.Unlock()
	for _, a := range w.arrivals.byKey {
		w.endArrivalLocked(a)
	}
	w.arrivals.byKey = nil
}

// keepPrepared makes the context of a finished Prepare outlast a run of its key.
func (w *worker) keepPrepared(r *run) {
	w.arrivals.mu.Lock()
	defer w.arrivals.mu.Unlock()
	if a := w.arrivals.byKey[r.supervisor.key]; a != nil && a.state != preparing {
		a.lastRun = r
	}
}

// endArrivalLocked ends the context of Prepare, but not before the key's run has ended.
func (w *worker) endArrivalLocked(a *arrival) {
	r := a.lastRun
	if r == nil {
		a.cancel()
		return
	}
	w.background.Go(func() { // Stops with the run.
		<-r.ctx.Done()
		<-r.stop.ended.Done()
		a.cancel()
	})
}

func (w *worker) prepare(ctx context.Context, key string) {
	if w.opts.Prepare == nil || w.nodeTasks.IsPaused(w.name, key) || w.arrivals.preparing.acquire(ctx) != nil {
		return
	}
	defer w.arrivals.preparing.release()
	err := errExited
	defer func() {
		if p := recover(); p != nil {
			err = w.panicError(key, p)
		}
		if err != nil && ctx.Err() == nil {
			w.log.Warn("cannot prepare a task, so its key moves unprepared", "key", key, "err", err)
		}
	}()
	err = w.opts.Prepare(base.InForeground(ctx), key)
}

// claim makes this node the key's holder in the plan, unless the move is called off.
func (w *worker) claim(ctx context.Context, key string, a *arrival) {
	w.arrivals.mu.Lock()
	a.state = claiming
	w.arrivals.mu.Unlock()
	for ctx.Err() == nil {
		stored := w.plan.assignment(key)
		if stored.Next != w.n.ID() {
			return
		}
		_ = w.retry(ctx, "claim a key", func(ctx context.Context) error { return w.tryClaim(ctx, key, stored.revision) })
	}
}

// tryClaim replaces the assignment with the given revision, and waits until the plan has a newer
// assignment.
func (w *worker) tryClaim(ctx context.Context, key string, revision node.Revision) error {
	if err := w.arrivals.claiming.acquire(ctx); err != nil {
		return err
	}
	defer w.arrivals.claiming.release()
	if w.leaving.Load() || w.life.Err() != nil || w.holderOf(key) == nil {
		return errCannotClaim
	}
	var txn node.Txn
	w.addAssignment(&txn, key, revision, taskstore.Assignment{Holder: w.n.ID()})
	if _, err := w.store.PlanShard().Txn(ctx, txn); err != nil {
		return err
	}
	return w.plan.await(ctx, func() bool { return w.plan.assignments[key].revision != revision })
}
