package syncx

import "sync"

// Tasks tracks the goroutines of a node. All of them stop when the node's root context ends, and
// closing waits for them.
type Tasks struct {
	mu     sync.Mutex // guards closed, so that no goroutine starts after it is set
	closed bool
	wg     sync.WaitGroup
	labels *Labels // see PinLabels
}

// PinLabels gives all goroutines the caller's pprof labels. A goroutine that serves all keys would otherwise
// inherit the label of the key whose call has started it, and its crash would blame that key. It must precede Go.
func (t *Tasks) PinLabels() { t.labels = new(GoroutineLabels()) }

// Go runs f in a tracked goroutine. It returns false, without running f, if the node is closing.
func (t *Tasks) Go(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	if t.labels != nil {
		defer SetGoroutineLabels(GoroutineLabels())
		SetGoroutineLabels(*t.labels)
	}
	t.wg.Go(f) // Stops when the node's root context ends.
	return true
}

// Close refuses further goroutines and waits for those that run.
func (t *Tasks) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wg.Wait()
}
