package fsm

import "sync"

// A keyspaceGuard protects the key range that holds a machine's data. Every use of the database is
// bracketed by enter and leave. Switching to another generation and closing both wait until all
// users have left.
type keyspaceGuard struct {
	mu     sync.RWMutex // held for reading while the database is used; guards gen and closed
	gen    generationPrefix
	closed bool
}

// enter returns the current generation. The generation stays current, and the database open, until
// leave.
func (g *keyspaceGuard) enter() (generationPrefix, error) {
	g.mu.RLock()
	if g.closed {
		g.mu.RUnlock()
		return generationPrefix{}, errClosed
	}
	return g.gen, nil
}

func (g *keyspaceGuard) leave() { g.mu.RUnlock() }

func (g *keyspaceGuard) set(gen generationPrefix) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gen = gen
}

func (g *keyspaceGuard) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}
