package task

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// revokeAfter is how long a worker waits for a key's lock before it asks the holder to release the
// lock.
const revokeAfter = 2 * time.Second

// A worker is the part of a runner that serves PerKey. It keeps the node registered, campaigns for the
// planner, and prepares the keys that move here.
type worker struct {
	*runner
	plan     *plan
	arrivals arrivals

	life     context.Context // ends when the worker stops its tasks
	quit     context.CancelCauseFunc
	finished syncx.Signal // fires when the registration is gone and the holders have returned

	session atomic.Pointer[node.Session] // of the latest registration
	leaving atomic.Bool
}

func newWorker(ctx context.Context, r *runner, p *plan) *worker {
	w := &worker{runner: r, plan: p}
	w.arrivals.byKey = map[string]*arrival{}
	w.arrivals.preparing, w.arrivals.claiming = newLimit(r.opts.MaxStarting), newLimit(maxClaims)
	w.life, w.quit = context.WithCancelCause(ctx)
	return w
}

// run runs this node's keys until the worker's context ends or the node stops, and returns the reason.
func (w *worker) run(ctx context.Context) error {
	defer w.finished.Fire()
	defer w.endArrivals()
	defer w.quit(nil)
	unhook, err := w.hookIntoStops()
	if err != nil {
		return err
	}
	defer unhook()
	var parts sync.WaitGroup
	for index := range w.shards {
		sc := scope{
			keys: keyGroup{index: index, of: w.shards}, lost: context.Background(), beforeHandover: &syncx.Hooks{},
			attach: func(ctx context.Context) context.Context { return ctx },
		}
		parts.Go(func() { // Stops with w.life.
			_ = w.retry(w.life, "follow a shard", func(ctx context.Context) error { return w.hold(ctx, sc) })
		})
	}
	_, assignments := w.plan.snapshot()
	for key := range assignments {
		w.followAssignment(key)
	}
	_ = w.retry(w.life, "register", w.register)
	parts.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return node.ErrClosed
}

// register keeps the worker registered under a new session, until ctx ends or the session is lost.
func (w *worker) register(ctx context.Context) error {
	session, err := w.store.PlanShard().Session(ctx, 0)
	if err != nil {
		return err
	}
	defer func() {
		closing, cancel := context.WithTimeout(base.InBackground(context.Background()), w.rt.Allow(unlockTimeout))
		defer cancel()
		_ = session.Close(closing) // After an error, the node closes the session in the background.
	}()
	w.session.Store(session)
	shard := w.store.PlanShard().In(session)
	ctx = session.Context(ctx)
	var planning sync.WaitGroup
	defer planning.Wait()
	planning.Go(func() { // Stops with ctx.
		if w.plan.await(ctx, w.registeredLocked) == nil {
			w.campaign(ctx, shard)
		}
	})
	wanted := func() registration { return registration{Session: session.Token(), Leaving: w.leaving.Load()} }
	// The record is also written again if a late write of an earlier session has replaced it.
	outdated := func() bool { return w.plan.workers[w.n.ID()] != wanted() }
	for ctx.Err() == nil && w.plan.await(ctx, outdated) == nil {
		_ = w.retry(ctx, "register", func(ctx context.Context) error { return w.announce(ctx, shard, wanted()) })
	}
	return context.Cause(ctx)
}

func (w *worker) announce(ctx context.Context, shard *node.Shard, r registration) error {
	value, _ := json.Marshal(r) // Integers and booleans always encode.
	revision, err := shard.Put(ctx, keyspace.TaskWorkers(w.name)+w.n.ID(), value, &node.PutOptions{Ephemeral: true})
	if err != nil {
		return err
	}
	return w.plan.awaitRevision(ctx, revision)
}

// registeredLocked reports whether the plan shows a valid registration of this worker. Only then is
// the plan likely to be current. The caller holds plan.mu.
func (w *worker) registeredLocked() bool {
	session := w.session.Load()
	return session.Check() == nil && w.plan.workers[w.n.ID()].Session == session.Token()
}

// lockKey waits for the lock of a supervisor's key.
func (w *worker) lockKey(ctx context.Context, s *supervisor) (*node.Lock, error) {
	if err := w.plan.await(ctx, w.registeredLocked); err != nil {
		return nil, err
	}
	m := s.holder.mirror
	revoke := time.AfterFunc(w.rt.Allow(revokeAfter), func() { // Stops with ctx.
		_ = w.retry(ctx, "ask for a key", func(ctx context.Context) error { return m.shard.RequestRevoke(ctx, s.lockName()) })
	})
	lock, err := m.shard.Lock(ctx, s.lockName(), nil)
	revoke.Stop()
	if err != nil {
		return nil, err
	}
	// The previous holder may have seen changes that this node has not.
	if err := m.catchUp(ctx); err != nil {
		unlock(lock)
		return nil, err
	}
	return lock, nil
}

// yieldOnRevoke stops a run once another worker has asked for its key and this worker is not
// registered. A holder normally stops when it sees the new plan. If it is partitioned from the
// plan's shard, it never does.
func (w *worker) yieldOnRevoke(r *run, lock *node.Lock) {
	w.background.Go(func() { // Stops with the run's context.
		if syncx.Await(r.ctx, lock.Revoked()) == nil && syncx.Await(r.ctx, w.session.Load().Done()) == nil {
			r.supervisor.retire(node.ErrHandedOver)
		}
	})
}

// isAssigned reports whether this node may start a key of its scopes.
func (r *runner) isAssigned(key string) bool {
	return r.worker == nil || r.worker.plan.assignment(key).Holder == r.n.ID()
}

// isAssignedElsewhere reports whether the plan gives a key to another node. A key without a node keeps
// running, because the planner may only have seen its pause or deletion first.
func (r *runner) isAssignedElsewhere(key string) bool {
	if r.worker == nil {
		return false
	}
	holder := r.worker.plan.assignment(key).Holder
	return holder != "" && holder != r.n.ID()
}
