package pool

import (
	"context"
	"sync"
	"time"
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
	// crowdMemory is how long workers that are gone still count.
	crowdMemory = 10 * time.Minute
)

// A pacer decides when a worker requests its locks. If hundreds of workers requested all their locks
// at once, the renewals of their sessions would wait behind those requests.
//
// The requests leave in waves, to one shard at a time. After each wave, the worker pauses in
// proportion to the wave's duration and the number of workers. The pool thus slows down with the
// cluster, also when all workers have lost their locks at once.
type pacer struct {
	// places has a channel for each shard, with an element for each request that is unanswered or
	// waits for the next wave.
	places []chan struct{}

	mu      sync.Mutex // guards the fields below, and those of the waves
	current *wave
	stagger stagger // of the last large change
	// crowd is the largest number of workers since crowdAt. In an overload, many are unregistered.
	crowd   int
	crowdAt time.Time
}

type wave struct {
	shard   int
	began   time.Time
	pending int
	full    bool // a request has been answered, so no other may join
	end     *time.Timer
	ended   chan struct{}
}

func newPacer(shards int) *pacer {
	p := &pacer{places: make([]chan struct{}, shards+1)}
	for i := range p.places {
		p.places[i] = make(chan struct{}, waveSize)
	}
	return p
}

// observe adjusts the pace to the pool's next view.
func (p *pacer) observe(last, next *view) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(next.workers) >= p.crowd || time.Since(p.crowdAt) > crowdMemory {
		p.crowd, p.crowdAt = max(len(next.workers), len(last.workers)), time.Now()
	}
	if period := staggerPeriod(last, next); period > 0 {
		p.stagger = stagger{began: time.Now(), period: period}
	}
}

// untilTurn returns the time until a worker may begin to request its new locks in a shard, and
// whether the plan is changing in turns.
func (p *pacer) untilTurn(worker string, shard int) (wait time.Duration, staggered bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.stagger.began) > p.stagger.period+courtesy {
		return 0, false
	}
	return time.Until(p.stagger.turn(worker, shard)), true
}

// admit waits until a request may be sent to a shard. It fails only if ctx ends. The caller must call
// answered when the request has been granted, queued or given up. Further calls do nothing.
func (p *pacer) admit(ctx context.Context, shard int) (answered func(), err error) {
	select {
	case p.places[shard] <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	for {
		w, joined := p.join(shard)
		if joined {
			return sync.OnceFunc(func() {
				p.leave(w)
				<-p.places[shard]
			}), nil
		}
		if !await(ctx, w.ended) {
			<-p.places[shard]
			return nil, context.Cause(ctx)
		}
	}
}

// join returns the current wave, and adds a request to the wave if possible.
func (p *pacer) join(shard int) (w *wave, joined bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == nil || isClosed(p.current.ended) {
		ended := make(chan struct{})
		end := time.AfterFunc(p.limitLocked(), func() { close(ended) })
		p.current = &wave{shard: shard, began: time.Now(), end: end, ended: ended}
	}
	w = p.current
	joined = w.shard == shard && !w.full
	if joined {
		w.pending++
	}
	return w, joined
}

// leave removes a request from its wave. The pause begins when the last request has left.
func (p *pacer) leave(w *wave) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.full = true
	w.pending--
	if w.pending == 0 && w.end.Stop() {
		w.end.Reset(min(time.Since(w.began)*time.Duration(p.crowd)/poolWaves, p.limitLocked()))
	}
}

func (p *pacer) limitLocked() time.Duration {
	return min(time.Duration(p.crowd)*waveLimit, maxWaveLimit)
}
