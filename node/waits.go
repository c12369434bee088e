package node

import (
	"sync"

	"github.com/oarlock/oarlock/fsm"
)

// waitKey identifies a queued operation.
type waitKey struct {
	session fsm.Token
	seq     uint64
}

// waits tracks the callers that are waiting for the result of a queued operation. A woken caller
// must check the result again.
type waits struct {
	mu sync.Mutex // guards m
	m  map[fsm.Token]wakeups[uint64]
}

func (w *waits) init() { w.m = map[fsm.Token]wakeups[uint64]{} }

// join returns a channel that is closed when k is next woken, and a function to call when the
// caller stops waiting.
func (w *waits) join(k waitKey) (woken <-chan struct{}, leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	of := w.m[k.session]
	if of == nil {
		of = wakeups[uint64]{}
		w.m[k.session] = of
	}
	x := of.join(k.seq)
	return x.ch, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.m[k.session].leave(k.seq, x)
		w.tidyLocked(k.session)
	}
}

// tidyLocked deletes the entry of a session that has no waiters.
func (w *waits) tidyLocked(s fsm.Token) {
	if len(w.m[s]) == 0 {
		delete(w.m, s)
	}
}

func (w *waits) wake(k waitKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.m[k.session].wake(k.seq)
	w.tidyLocked(k.session)
}

// wakeSession wakes all callers that are waiting for operations of the session.
func (w *waits) wakeSession(s fsm.Token) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.m[s] {
		close(x.ch)
	}
	delete(w.m, s)
}

// named notifies callers that are waiting for a change to a named object. A caller registers first,
// then checks the object, and then waits.
type named struct {
	mu sync.Mutex // guards m
	m  wakeups[string]
}

func (w *named) init() { w.m = wakeups[string]{} }

// join returns a channel that is closed when name is next woken, and a function to call when the
// caller stops waiting.
func (w *named) join(name string) (woken <-chan struct{}, leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := w.m.join(name)
	return x.ch, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.m.leave(name, x)
	}
}

func (w *named) wake(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.m.wake(name)
}

// wakeups groups waiters by the key that they wait for. Its user must hold a mutex.
type wakeups[K comparable] map[K]*wait

type wait struct {
	ch      chan struct{} // closed when the key is next woken
	waiters int
}

func (m wakeups[K]) join(k K) *wait {
	x := m[k]
	if x == nil {
		x = &wait{ch: make(chan struct{})}
		m[k] = x
	}
	x.waiters++
	return x
}

// leave unregisters one waiter from x, which may have been woken already.
func (m wakeups[K]) leave(k K, x *wait) {
	if x.waiters--; x.waiters == 0 && m[k] == x {
		delete(m, k)
	}
}

func (m wakeups[K]) wake(k K) {
	if x := m[k]; x != nil {
		close(x.ch)
		delete(m, k)
	}
}
