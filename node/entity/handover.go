package entity

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	delivery "github.com/oarlock/oarlock/node/internal/call"
	"github.com/oarlock/oarlock/node/internal/syncx"
)

// A job is a call, a delivery or an alarm in progress. It keeps its key in memory, and a handover
// waits for it or evicts it.
type job struct {
	t      *tenure
	cell   *cell
	users  int
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   syncx.Signal
}

// jobs has the jobs of a tenure.
type jobs struct {
	mu      sync.Mutex // guards the fields below
	running map[*job]struct{}
	evicted map[string]bool // the keys that wait for the next holder
	closed  bool
	// shortest is the least time that a recent job had left when it began, at shortestAt.
	shortest   time.Duration
	shortestAt time.Time
}

// begin admits a job, which must call end.
func (t *tenure) begin(ctx context.Context, key string, requestBytes int) (j *job, err error) {
	j = &job{t: t, users: 1 + requestBytes/bytesPerUser}
	if j.cell, err = t.cache.acquire(key, j.users); err != nil {
		return nil, err
	}
	j.ctx, j.cancel = context.WithCancelCause(ctx)
	js, left := &t.jobs, timeLeft(ctx)
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.closed || !t.handlers.Enter() {
		j.cancel(nil)
		t.cache.release(j.cell, j.users)
		return nil, errMoving
	}
	if js.running[j] = struct{}{}; left < js.shortest || time.Since(js.shortestAt) > time.Minute {
		js.shortest, js.shortestAt = left, time.Now()
	}
	return j, nil
}

func (j *job) end() {
	j.t.jobs.mu.Lock()
	delete(j.t.jobs.running, j)
	j.t.jobs.mu.Unlock()
	j.cancel(nil)
	j.t.cache.release(j.cell, j.users)
	j.done.Fire()
	j.t.handlers.Leave()
}

func (js *jobs) isEvicted(c *cell) bool {
	js.mu.Lock()
	defer js.mu.Unlock()
	return js.evicted[c.key]
}

// prepareHandover gives the jobs in progress time to finish. New calls are served meanwhile, so a slow
// handler delays only its own key.
func (t *tenure) prepareHandover(ctx context.Context) {
	if !t.prepared.Swap(true) {
		t.stopAlarms()
		t.finishJobs(ctx, t.n.DrainTimeout()/2)
	}
}

// drain ends the jobs that began during prepareHandover. All callers wait meanwhile, so their deadlines
// limit the time that those jobs get.
func (t *tenure) drain(ctx context.Context) {
	t.jobs.mu.Lock()
	limit, shortest := t.n.DrainTimeout(), t.jobs.shortest
	t.jobs.closed = true
	t.jobs.mu.Unlock()
	t.prepareHandover(ctx) // The end of Serve has no earlier notice.
	grace := min(max(shortest, bridge.Allow(t.n, limit/10)), limit) / 4
	t.finishJobs(ctx, grace)
	syncx.SleepOrWake(ctx, t.writers.Close(), grace/2)
}

// finishJobs waits for the jobs in progress, and evicts those that outlast the grace. An evicted job
// runs again on the next holder. If its handler ignores the cancellation, its write is fenced.
func (t *tenure) finishJobs(ctx context.Context, grace time.Duration) {
	js := &t.jobs
	js.mu.Lock()
	all := slices.Collect(maps.Keys(js.running))
	js.mu.Unlock()
	if awaitJobs(ctx, all, grace); ctx.Err() != nil {
		return
	}
	js.mu.Lock()
	all = slices.DeleteFunc(all, func(j *job) bool { _, running := js.running[j]; return !running })
	for _, j := range all {
		delete(js.running, j)
		js.evicted[j.cell.key] = true
	}
	js.mu.Unlock()
	for _, j := range all {
		j.cancel(node.ErrHandedOver)
	}
	awaitJobs(ctx, all, grace/4)
	for _, j := range all {
		if delivery.Abandon(j.ctx); j.cell.running.Load() != nil {
			t.log.Warn("a handover proceeds without an entity's handler, which ignores its context", "key", j.cell.key)
		}
	}
}

func awaitJobs(ctx context.Context, all []*job, d time.Duration) {
	deadline := time.Now().Add(d)
	for _, j := range all {
		syncx.SleepOrWake(ctx, j.done.Done(), time.Until(deadline))
	}
}
