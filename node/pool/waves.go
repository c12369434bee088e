package pool

import (
	"context"
	"sync"
	"time"
)

const (
	// poolWaves is about how many waves all workers of a pool have under way together.
	poolWaves = 50
	// A wave, and then its pause, hold up the next wave for at most waveLimit for each worker, and
	// never longer than maxWaveLimit. A shard without an owner therefore does not stop the others.
	waveLimit    = 15 * time.Millisecond
	maxWaveLimit = 3 * time.Second
	// crowdMemory is how long workers that are gone still count.
	crowdMemory = 10 * time.Minute
)

// waves lets a worker request its locks in one shard at a time. After each wave of requests, the
// worker pauses in proportion to the wave's duration and the number of workers. The pool thus slows
// down with the cluster, also when all workers have lost their locks at once. The zero value is ready.
type waves struct {
	mu      sync.Mutex // guards current and its fields
	current *wave
}

type wave struct {
	shard   int
	began   time.Time
	pending int
	full    bool // a request has been answered, so no other may join
	end     *time.Timer
	ended   chan struct{}
}

// enter waits until a request may be sent to a shard, or ctx ends. The caller must call answered once.
func (ws *waves) enter(ctx context.Context, shard, workers int) (answered func()) {
	limit := min(time.Duration(workers)*waveLimit, maxWaveLimit)
	w, joined := ws.join(shard, limit)
	for ; !joined; w, joined = ws.join(shard, limit) {
		if !await(ctx, w.ended) {
			return func() {}
		}
	}
	return func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if w.full, w.pending = true, w.pending-1; w.pending == 0 && w.end.Stop() {
			w.end.Reset(min(time.Since(w.began)*time.Duration(workers)/poolWaves, limit))
		}
	}
}

func (ws *waves) join(shard int, limit time.Duration) (w *wave, joined bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.current == nil || isClosed(ws.current.ended) {
		ended := make(chan struct{})
		ws.current = &wave{shard: shard, began: time.Now(), ended: ended, end: time.AfterFunc(limit, func() { close(ended) })}
	}
	w = ws.current
	if joined = w.shard == shard && !w.full; joined {
		w.pending++
	}
	return w, joined
}
