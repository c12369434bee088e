package storage

import "sync"

// maxIdle is how many goroutines are kept for later calls. dragonboat has up to four workers that save entries, and four that apply them.
const maxIdle = 8

// workers run calls, each in a goroutine of its own, and keep some of these for later calls: the stack of a new one has to grow first, and the store needs much of it.
type workers struct {
	next  chan task     // to a goroutine that waits
	idle  chan struct{} // has an element for each goroutine that is through with its call
	over  chan struct{} // closed by end
	ended sync.Once
	wg    sync.WaitGroup
}

// A task is a call, and where its error goes.
type task struct {
	call func() error
	done chan<- error // buffered: nobody may wait for it any more
}

func newWorkers() *workers {
	return &workers{next: make(chan task), idle: make(chan struct{}, maxIdle), over: make(chan struct{})}
}

// run begins call, and returns what its error comes through.
func (w *workers) run(call func() error) <-chan error {
	done := make(chan error, 1)
	t := task{call, done}
	select {
	case w.next <- t:
	default:
		w.wg.Go(func() { w.work(t) }) // stops when its call has returned and enough others are idle, or after end
	}
	return done
}

// work runs a task, and then those that come while it is idle.
func (w *workers) work(t task) {
	for {
		t.done <- t.call()
		select {
		case w.idle <- struct{}{}:
		default:
			return
		}
		select {
		case t = <-w.next:
			<-w.idle
		case <-w.over:
			return
		}
	}
}

// end ends the goroutines that are idle, now and later. It is idempotent and waits for none.
func (w *workers) end() { w.ended.Do(func() { close(w.over) }) }
