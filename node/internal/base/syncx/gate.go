package syncx

import (
	"sync"
	"sync/atomic"
)

// Gate counts the calls in progress, so that their resources are closed only after the last call
// has returned.
type Gate struct {
	state   atomic.Int64 // calls in progress, plus a flag bit once closing
	once    sync.Once    // closes drained
	drained chan struct{}
}

const gateClosed = int64(1) << 62

// NewGate returns an open gate.
func NewGate() *Gate { return &Gate{drained: make(chan struct{})} }

// Enter admits a call, unless the gate is closed. An admitted call must leave the gate when it
// returns.
func (g *Gate) Enter() bool {
	if g.state.Add(1) >= gateClosed {
		g.Leave()
		return false
	}
	return true
}

// Leave ends a call that Enter admitted.
func (g *Gate) Leave() {
	if g.state.Add(-1) == gateClosed {
		g.signal()
	}
}

func (g *Gate) signal() { g.once.Do(func() { close(g.drained) }) }

// Close refuses further calls. The returned channel is closed when no admitted call is left.
func (g *Gate) Close() <-chan struct{} {
	if g.state.Or(gateClosed) == 0 {
		g.signal()
	}
	return g.drained
}
