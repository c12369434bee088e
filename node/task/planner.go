package task

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/roster"
)

const (
	// settleTime is how long after its own registration a worker begins to plan. Workers that start or
	// recover together register in that time, so the first of them does not get every key.
	settleTime = 500 * time.Millisecond
	// The planner pauses after each round, so that the next round covers several changes. The pause grows
	// with the keys that the round has visited.
	minPlanPause    = 10 * time.Millisecond
	planPausePerKey = 10 * time.Microsecond
	// tierInterval is the time between two looks at the workers' fitness.
	tierInterval = time.Second
	// maxPlanWrites is how many transactions the planner has under way.
	maxPlanWrites = 8
	// maxReassignments is how many assignments one transaction can replace.
	maxReassignments = fsm.MaxTxnOps / 2
)

// A planner revises the plan for as long as the workers, their tiers and this node's holders stay the
// same. Its first round visits all keys, and each later round only the keys that have changed.
type planner struct {
	worker *worker
	shard  *node.Shard // guarded by the leadership
	wake   chan struct{}

	mu      sync.Mutex // guards changed
	changed map[string]struct{}
}

// lead runs one planner after another, until ctx ends.
func (w *worker) lead(ctx context.Context, lead *node.Leadership) error {
	defer w.planner.Store(nil)
	syncx.Sleep(ctx, w.rt.Allow(settleTime)-w.member.Age())
	for w.plan.awaitRevision(ctx, 1) == nil && ctx.Err() == nil {
		_ = w.retry(ctx, "store the plan", func(ctx context.Context) error {
			p := &planner{worker: w, shard: w.store.PlanShard().Guarded(lead), wake: make(chan struct{}, 1), changed: map[string]struct{}{}}
			w.planner.Store(p)
			return p.run(ctx)
		})
	}
	return context.Cause(ctx)
}

func (w *worker) keyChanged(key string) {
	if p := w.planner.Load(); p != nil {
		p.markChanged(key)
		syncx.Wake(p.wake)
	}
}

// run returns nil when another planner must take over.
func (p *planner) run(ctx context.Context) error {
	w := p.worker
	workersChanged, holdersChanged := w.plan.workersChanged.Next(), w.holdersChanged.Next()
	workers := w.plan.registrations()
	if len(workers) == 0 { // The plan is being loaded again.
		return syncx.Await(ctx, workersChanged)
	}
	tiers := roster.Tiers(w.n.Members(), workers)
	b := newBalance(w.name, workers, tiers)
	p.markChanged(w.plan.keys()...)
	for _, h := range w.allHolders() {
		p.markChanged(h.storedKeys()...)
	}
	ticker := time.NewTicker(tierInterval)
	defer ticker.Stop()
	for !syncx.IsClosed(workersChanged) {
		if err := p.revise(ctx, b); err != nil {
			return err
		}
		select {
		case <-p.wake:
		case <-workersChanged:
		case <-holdersChanged:
			return nil
		case <-ticker.C:
			if !maps.Equal(tiers, roster.Tiers(w.n.Members(), workers)) {
				return nil
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// revise runs one round, with the pause after it.
func (p *planner) revise(ctx context.Context, b *balance) error {
	keys := p.takeChanged()
	if len(keys) == 0 {
		return nil
	}
	for key := range keys {
		stored := p.worker.plan.assignment(key)
		b.update(key, p.isRunnable(key, stored), stored)
	}
	changes := b.revise()
	if err := p.store(ctx, changes); err != nil {
		return err
	}
	for _, c := range changes { // The next round finds out which changes were stored.
		p.markChanged(c.key)
	}
	syncx.Sleep(ctx, max(minPlanPause, time.Duration(len(keys))*planPausePerKey))
	return nil
}

// isRunnable reports whether a key needs a node. In a shard that this node cannot read, those are the
// keys that have a node now.
func (p *planner) isRunnable(key string, stored storedAssignment) bool {
	h := p.worker.holderOf(key)
	if h == nil {
		return stored.revision != 0
	}
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	record, exists := h.bucket.records[key]
	return exists && !record.Paused
}

func (p *planner) store(ctx context.Context, changes []reassignment) error {
	var writing errgroup.Group
	writing.SetLimit(maxPlanWrites)
	for batch := range slices.Chunk(changes, maxReassignments) {
		writing.Go(func() error { return p.worker.plan.reassign(ctx, p.shard, batch) }) // Stops with ctx.
	}
	return writing.Wait()
}

func (p *planner) markChanged(keys ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, key := range keys {
		p.changed[key] = struct{}{}
	}
}

func (p *planner) takeChanged() map[string]struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	keys := p.changed
	p.changed = map[string]struct{}{}
	return keys
}
