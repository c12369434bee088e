package task

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

var errExited = errors.New("the task ended its goroutine without returning")

// A slot runs one key with one value, again after each failure, until the slot is retired.
type slot struct {
	holder   *holder
	key      string
	value    []byte
	attempts base.Runs
	// changed fires when a waiting request should look again, and when the slot is retired.
	changed syncx.Notifier

	mu      sync.Mutex // guards the fields below, and those that run lists
	retired bool
	current *run // nil before the first run
}

// attempt runs the task once, and then starts the next attempt. Each attempt has its own goroutine,
// because the task may end that goroutine with runtime.Goexit.
func (s *slot) attempt() {
	r := s.begin()
	if r == nil {
		s.attempts.Close()
		s.holder.finish(s)
		return
	}
	runner := s.holder.mirror.runner
	err := errExited
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
			runner.log.Error("recovered from a panic in a task", "key", s.key, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
		s.conclude(r, err)
		s.holder.running.Go(s.attempt) // Stops after one run, or at once if the slot is retired.
	}()
	s.attempts.Begin()
	err = runner.work(r, s.key, s.value)
}

// conclude waits until a run that returned err has ended, and after a failure for the backoff.
func (s *slot) conclude(r *run, err error) {
	if err == nil || r.ctx.Err() != nil {
		s.attempts.Close()
		r.end(nil)
		return
	}
	s.holder.mirror.runner.log.Warn("a task failed", "key", s.key, "err", err)
	pause := s.attempts.Failed(err)
	r.end(err)
	s.sleep(pause)
}

// begin returns the next run, or nil if the slot must end.
func (s *slot) begin() *run {
	h := s.holder
	if h.check() != nil { // After a pause of the process, the contexts end a moment later.
		<-h.active.Done()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retired || h.active.Err() != nil {
		return nil
	}
	r := &run{slot: s}
	r.ctx, r.cancel = context.WithCancelCause(h.trusted)
	s.current = r
	return r
}

// sleep waits for d, or until the slot is retired.
func (s *slot) sleep(d time.Duration) {
	changed := s.changed.Next()
	s.mu.Lock()
	retired := s.retired
	s.mu.Unlock()
	if !retired {
		syncx.SleepOrWake(s.holder.active, changed, d)
	}
}

// retire begins a planned stop. It does not block.
func (s *slot) retire(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retired = true
	if s.current != nil {
		s.current.stopLocked(cause)
	}
	s.changed.Notify()
}

// admit admits a request, which must call leave on the run. It returns a nil run if the request has
// to wait, and errNoHandler if waiting cannot help.
func (s *slot) admit() (*run, http.Handler, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.current
	switch {
	case r == nil || r.cause != nil || r.check() != nil:
		return nil, nil, nil
	case r.handler != nil:
		r.requests++
		return r, r.handler, nil
	case r.completed:
		return nil, nil, errNoHandler
	}
	return nil, nil, nil
}
