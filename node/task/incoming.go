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

// A moveState says how far a planned move to this node has come.
type moveState int

const (
	// preparing: the plan names this node as the next, and Options.Prepare has not returned.
	preparing moveState = iota
	// claiming: this node writes itself into the plan as the holder.
	claiming
	// claimed: the plan names this node as the holder. The move only keeps the context of Prepare.
	claimed
)

// An incomingMove is the planned move of one key to this node.
type incomingMove struct {
	state   moveState // guarded by incomingMoves.mu
	lastRun *run      // the latest run that may use what was prepared; guarded by incomingMoves.mu
	cancel  context.CancelFunc
}

type incomingMoves struct {
	preparing, claiming limit

	mu    sync.Mutex               // guards byKey
	byKey map[string]*incomingMove // nil once the worker has stopped
}

// followAssignment starts, stops or prepares a key as the plan says.
func (w *worker) followAssignment(key string) {
	if h := w.holderOf(key); h != nil {
		h.reconcile(key)
	}
	w.updateMove(key)
}

func (w *worker) updateMove(key string) {
	w.incoming.mu.Lock()
	defer w.incoming.mu.Unlock()
	assignment, self := w.plan.assignment(key), w.n.ID()
	switch m := w.incoming.byKey[key]; {
	case m == nil:
	case assignment.Next == self && m.state != claimed:
		return
	case assignment.Holder == self && m.state != preparing:
		m.state = claimed
	default:
		w.endMoveLocked(m)
		delete(w.incoming.byKey, key)
	}
	if assignment.Next == self && w.incoming.byKey != nil {
		ctx, cancel := context.WithCancel(context.WithoutCancel(w.life))
		m := &incomingMove{cancel: cancel}
		w.incoming.byKey[key] = m
		w.background.Go(func() { // Stops with ctx, once Prepare has returned.
			defer w.claim(ctx, key, m) // Prepare may end the goroutine.
			w.prepare(ctx, key)
		})
	}
}

func (w *worker) endMoves() {
	w.incoming.mu.Lock()
	defer w.incoming.mu.Unlock()
	for _, m := range w.incoming.byKey {
		w.endMoveLocked(m)
	}
	w.incoming.byKey = nil
}

// keepPrepared makes the context of a finished Prepare outlast a run of its key.
func (w *worker) keepPrepared(r *run) {
	w.incoming.mu.Lock()
	defer w.incoming.mu.Unlock()
	if m := w.incoming.byKey[r.supervisor.key]; m != nil && m.state != preparing {
		m.lastRun = r
	}
}

// endMoveLocked ends the context of Prepare, but not before the key's run has ended.
func (w *worker) endMoveLocked(m *incomingMove) {
	r := m.lastRun
	if r == nil {
		m.cancel()
		return
	}
	w.background.Go(func() { // Stops with the run.
		<-r.ctx.Done()
		if r.stop != nil { // Otherwise the run never began.
			<-r.stop.ended.Done()
		}
		m.cancel()
	})
}

func (w *worker) prepare(ctx context.Context, key string) {
	if w.opts.Prepare == nil || w.nodeTasks.IsPaused(w.name, key) || w.incoming.preparing.acquire(ctx) != nil {
		return
	}
	defer w.incoming.preparing.release()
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
func (w *worker) claim(ctx context.Context, key string, m *incomingMove) {
	w.incoming.mu.Lock()
	m.state = claiming
	w.incoming.mu.Unlock()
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
	if err := w.incoming.claiming.acquire(ctx); err != nil {
		return err
	}
	defer w.incoming.claiming.release()
	if w.member.Leaving() || w.life.Err() != nil || w.holderOf(key) == nil {
		return errCannotClaim
	}
	var txn node.Txn
	w.addAssignment(&txn, key, revision, taskstore.Assignment{Holder: w.n.ID()})
	if _, err := w.store.PlanShard().Txn(ctx, txn); err != nil {
		return err
	}
	return w.plan.await(ctx, func() bool { return w.plan.assignments[key].revision != revision })
}
