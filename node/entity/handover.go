package entity

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

// A job is a call, a delivery or an alarm in progress. It keeps its key in memory, and a handover
// waits for it or evicts it.
type job struct {
	t       *ownership
	cell    *cell
	users   int
	began   time.Time
	timeout time.Duration
	ctx     context.Context
	cancel  context.CancelCauseFunc
	done    syncx.Signal
}

// jobs has the jobs of an ownership.
type jobs struct {
	mu      sync.Mutex // guards the fields below
	running map[*job]struct{}
	evicted map[string]bool // the keys that wait for the next holder
	closed  bool
}

// begin admits a job, which must call end. That also cancels ctx, if it is a handler's.
func (t *ownership) begin(ctx context.Context, key string, requestBytes int) (j *job, err error) {
	j = &job{t: t, began: time.Now(), timeout: timeLeft(ctx), users: 1 + requestBytes/bytesPerUser}
	j.cell, err = t.cache.acquire(key, j.users)
	if err != nil {
		return nil, err
	}
	j.ctx, j.cancel = delivery.Cancelable(ctx)
	js := &t.jobs
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.closed || !t.handlers.Enter() {
		j.cancel(nil)
		t.cache.release(j.cell, j.users)
		return nil, errMoving
	}
	js.running[j] = struct{}{}
	return j, nil
}

func (j *job) end() {
	j.t.jobs.remove(j)
	j.cancel(nil)
	j.t.cache.release(j.cell, j.users)
	j.done.Fire()
	j.t.handlers.Leave()
}

func (js *jobs) remove(j *job) {
	js.mu.Lock()
	defer js.mu.Unlock()
	delete(js.running, j)
}

func (js *jobs) isEvicted(c *cell) bool {
	js.mu.Lock()
	defer js.mu.Unlock()
	return js.evicted[c.key]
}

// prepareHandover gives the jobs in progress time to finish. New calls are served meanwhile, so a slow
// handler delays only its own key.
func (t *ownership) prepareHandover(ctx context.Context) {
	if t.preparing.Swap(true) {
		syncx.SleepOrWake(ctx, t.prepared.Done(), syncx.Never)
		return
	}
	defer t.prepared.Fire()
	t.stopAlarms()
	limit := t.n.DrainTimeout()
	t.finishJobs(ctx, 0, limit/2)
	t.finishJobs(ctx, limit/10, limit/4) // These jobs began meanwhile, and are slow too.
}

// drain ends the remaining jobs. All callers wait meanwhile.
func (t *ownership) drain(ctx context.Context) {
	t.jobs.mu.Lock()
	t.jobs.closed = true
	t.jobs.mu.Unlock()
	t.stopAlarms()
	t.finishJobs(ctx, 0, t.n.DrainTimeout()/4)
	syncx.SleepOrWake(ctx, t.writers.Close(), t.n.DrainTimeout()/20)
}

// finishJobs waits for the jobs of at least the given age, and cancels those that outlast the grace. They
// run again on the next holder. A handler that ignores the cancellation is abandoned once it has had
// nearly all of DrainTimeout, and its write is then fenced.
func (t *ownership) finishJobs(ctx context.Context, age, grace time.Duration) {
	js := &t.jobs
	js.mu.Lock()
	all := slices.DeleteFunc(slices.Collect(maps.Keys(js.running)), func(j *job) bool { return time.Since(j.began) < age })
	js.mu.Unlock()
	awaitJobs(ctx, all, grace)
	if ctx.Err() != nil {
		return
	}
	js.mu.Lock()
	all = slices.DeleteFunc(all, func(j *job) bool { _, running := js.running[j]; return !running })
	for _, j := range all {
		js.evicted[j.cell.key] = true
	}
	js.mu.Unlock()
	for _, j := range all {
		j.cancel(node.ErrHandedOver)
	}
	awaitJobs(ctx, all, grace/10)
	for _, j := range all {
		syncx.SleepOrWake(ctx, j.done.Done(), t.n.DrainTimeout()/10*9-time.Since(j.began))
		if ctx.Err() != nil {
			return
		}
		js.remove(j)
		delivery.Abandon(j.ctx)
		if j.cell.running.Load() != nil {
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
