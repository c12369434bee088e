package syncx

import "sync"

// Topics notifies callers that are waiting for a change to a named object. A caller registers
// first, then checks the object, and then waits.
type Topics struct {
	mu sync.Mutex // guards m
	m  WaitMap[string]
}

// Init makes the value ready for use.
func (w *Topics) Init() { w.m = WaitMap[string]{} }

// Join returns a channel that is closed when name is next woken, and a function to call when the
// caller stops waiting.
func (w *Topics) Join(name string) (woken <-chan struct{}, leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := w.m.Join(name)
	return x.Woken, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.m.Leave(name, x)
	}
}

// Wake wakes everything that waits for the key.
func (w *Topics) Wake(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.m.Wake(name)
}

// WaitMap groups waiters by the key that they wait for. Its user must hold a mutex.
type WaitMap[K comparable] map[K]*Waiter

// Waiter stands for everything that waits for one key.
type Waiter struct {
	Woken   chan struct{} // closed when the key is next woken
	waiters int
}

// Join starts to wait for the key.
func (m WaitMap[K]) Join(k K) *Waiter {
	x := m[k]
	if x == nil {
		x = &Waiter{Woken: make(chan struct{})}
		m[k] = x
	}
	x.waiters++
	return x
}

// Leave unregisters one waiter from x, which may have been woken already.
func (m WaitMap[K]) Leave(k K, x *Waiter) {
	x.waiters--
	if x.waiters == 0 && m[k] == x {
		delete(m, k)
	}
}

// Wake wakes everything that waits for the key.
func (m WaitMap[K]) Wake(k K) {
	if x := m[k]; x != nil {
		close(x.Woken)
		delete(m, k)
	}
}
