package syncx

import (
	"context"
	"sync"
)

// Hooks is a set of functions that run together. The zero value is ready to use.
type Hooks struct {
	fns sync.Map // has a *func(context.Context) as each key
}

// Add registers fn until remove is called. fn must return when its context ends.
func (h *Hooks) Add(fn func(context.Context)) (remove func()) {
	h.fns.Store(&fn, nil)
	return func() { h.fns.Delete(&fn) }
}

// Run calls the functions concurrently, and waits for them.
func (h *Hooks) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for fn := range h.fns.Range {
		wg.Go(func() { (*fn.(*func(context.Context)))(ctx) }) // Stops at the latest when ctx ends.
	}
	wg.Wait()
}
