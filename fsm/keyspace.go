package fsm

import "sync"

// A keyspaceGuard protects the key range that holds a machine's data. Every use of the database is
// bracketed by enter and leave. Switching to another generation and closing both wait until all
// users have left.
type keyspaceGuard struct {
	mu     sync.RWMutex // held for reading while the database is used; guards sp and closed
	sp     space
	closed bool
}

// enter returns the current space. The space stays current, and the database open, until leave.
func (g *keyspaceGuard) enter() (space, error) {
	g.mu.RLock()
	if g.closed {
		g.mu.RUnlock()
		return space{}, ErrClosed
	}
	return g.sp, nil
}

func (g *keyspaceGuard) leave() { g.mu.RUnlock() }

func (g *keyspaceGuard) move(sp space) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sp = sp
}

func (g *keyspaceGuard) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}
