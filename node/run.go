package node

import (
	"sync"
	"sync/atomic"
)

// tasks tracks the goroutines of a node. All of them stop when the node's root context ends, and
// closing waits for them.
type tasks struct {
	mu     sync.Mutex // guards closed, so that no goroutine starts after it is set
	closed bool
	wg     sync.WaitGroup
}

// spawn runs f in a tracked goroutine. It returns false, without running f, if the node is closing.
func (t *tasks) spawn(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f) // Stops when the node's root context ends.
	return true
}

func (t *tasks) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wg.Wait()
}

// gate counts the calls in progress, so that their resources are closed only after the last call
// has returned.
type gate struct {
	state   atomic.Int64 // calls in progress, plus a flag bit once closing
	once    sync.Once    // closes drained
	drained chan struct{}
}

const gateClosed = int64(1) << 62

func newGate() *gate { return &gate{drained: make(chan struct{})} }

// enter admits a call, unless the gate is closed. An admitted call must leave the gate when it
// returns.
func (g *gate) enter() bool {
	if g.state.Add(1) >= gateClosed {
		g.leave()
		return false
	}
	return true
}

func (g *gate) leave() {
	if g.state.Add(-1) == gateClosed {
		g.signal()
	}
}

func (g *gate) signal() { g.once.Do(func() { close(g.drained) }) }

// close refuses further calls and waits for those in progress.
func (g *gate) close() {
	for {
		s := g.state.Load()
		if s >= gateClosed {
			break
		}
		if g.state.CompareAndSwap(s, s+gateClosed) {
			if s == 0 {
				g.signal()
			}
			break
		}
	}
	<-g.drained
}
