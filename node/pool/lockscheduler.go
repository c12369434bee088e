package pool

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// waveSize is the most requests in a wave. The unanswered requests of earlier waves in the same
	// shard count too, so that requests do not pile up at a slow shard.
	waveSize = 20
	// poolWaves is about how many waves all workers of a pool have under way together.
	poolWaves = 50
	// A wave, and then its pause, hold up the next wave for at most waveLimit for each worker, and
	// never longer than maxWaveLimit. A shard without an owner therefore does not stop the others.
	waveLimit    = 15 * time.Millisecond
	maxWaveLimit = 3 * time.Second
	// peakMemory is how long workers that are gone still count.
	peakMemory = 10 * time.Minute
)

// A lockScheduler decides when a worker requests its locks. If hundreds of workers requested all their locks
// at once, the renewals of their sessions would wait behind those requests.
//
// The requests leave in waves, to one shard at a time. After each wave, the worker pauses in
// proportion to the wave's duration and the number of workers. The pool thus slows down with the
// cluster, also when all workers have lost their locks at once.
type lockScheduler struct {
	// places has a channel for each shard, with an element for each request that is unanswered or
	// waits for the next wave.
	places []chan struct{}

	mu      sync.Mutex // guards the fields below, and those of the waves
	current *wave
	stagger stagger // of the last large change
	// peakWorkers is the largest number of workers since peakAt. In an overload, many are unregistered.
	peakWorkers int
	peakAt      time.Time
}

type wave struct {
	shard   int
	began   time.Time
	pending int
	full    bool // a request has been answered, so no other may join
	end     *time.Timer
	ended   chan struct{}
}

func newLockScheduler(shards int) *lockScheduler {
	p := &lockScheduler{places: make([]chan struct{}, shards+1)}
	for i := range p.places {
		p.places[i] = make(chan struct{}, waveSize)
	}
	return p
}

// observe adjusts the pace to the pool's next view.
func (ls *lockScheduler) observe(last, next *view) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if len(next.workers) >= ls.peakWorkers || time.Since(ls.peakAt) > peakMemory {
		ls.peakWorkers, ls.peakAt = max(len(next.workers), len(last.workers)), time.Now()
	}
	if period := staggerPeriod(last, next); period > 0 {
		ls.stagger = stagger{began: time.Now(), period: period}
	}
}

// untilTurn returns the time until a worker may begin to request its new locks in a shard, and
// whether the plan is changing in turns.
func (ls *lockScheduler) untilTurn(worker string, shard int) (wait time.Duration, staggered bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if time.Since(ls.stagger.began) > ls.stagger.period+courtesy {
		return 0, false
	}
	return time.Until(ls.stagger.turn(worker, shard)), true
}

// admit waits until a request may be sent to a shard. It fails only if ctx ends. The caller must call
// answered when the request has been granted, queued or given up. Further calls do nothing.
func (ls *lockScheduler) admit(ctx context.Context, shard int) (answered func(), err error) {
	select {
	case ls.places[shard] <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	for {
		w, joined := ls.join(shard)
		if joined {
			return sync.OnceFunc(func() {
				ls.leave(w)
				<-ls.places[shard]
			}), nil
		}
		if syncx.Await(ctx, w.ended) != nil {
			<-ls.places[shard]
			return nil, context.Cause(ctx)
		}
	}
}

// join returns the current wave, and adds a request to the wave if possible.
func (ls *lockScheduler) join(shard int) (w *wave, joined bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.current == nil || syncx.IsClosed(ls.current.ended) {
		ended := make(chan struct{})
		end := time.AfterFunc(ls.limitLocked(), func() { close(ended) })
		ls.current = &wave{shard: shard, began: time.Now(), end: end, ended: ended}
	}
	w = ls.current
	joined = w.shard == shard && !w.full
	if joined {
		w.pending++
	}
	return w, joined
}

// leave removes a request from its wave. The pause begins when the last request has left.
func (ls *lockScheduler) leave(w *wave) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	w.full = true
	w.pending--
	if w.pending == 0 && w.end.Stop() {
		w.end.Reset(min(time.Since(w.began)*time.Duration(ls.peakWorkers)/poolWaves, ls.limitLocked()))
	}
}

func (ls *lockScheduler) limitLocked() time.Duration {
	return min(time.Duration(ls.peakWorkers)*waveLimit, maxWaveLimit)
}
