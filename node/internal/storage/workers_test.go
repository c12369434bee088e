package storage

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
)

// Do keeps the goroutines of calls that are over for later ones, and not too many. A call that hangs keeps its own, and holds up no other. None is left after Close, or
// the test would not end.
func TestGuard_Do_KeepsGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := hclog.NewNullLogger()
		logger := NewGuard(l, nil)
		idle := func(when string, want int) {
			t.Helper()
			synctest.Wait()
			if got := len(logger.calls.idle); got != want {
				t.Errorf("%s: got %d idle goroutines, want %d", when, got, want)
			}
		}
		goesOn, ended := make(chan struct{}), make(chan error, 2*maxIdle)
		hang := func() {
			err := logger.Do(func() error {
				<-goesOn
				return nil
			})
			ended <- err
		}
		go hang() // stops when the call goes on
		idle("while a call hangs", 0)
		refused := errors.New("refused")
		for range 10 {
			if err := logger.Do(func() error { return refused }); !errors.Is(err, refused) {
				t.Errorf("got %v, want %v", err, refused)
			}
			idle("after a call beside one that hangs", 1)
		}
		for range cap(ended) - 1 {
			go hang() // stops when the call goes on
		}
		idle("while all hang", 0)
		close(goesOn)
		for range cap(ended) {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
		idle("after many calls at once", maxIdle)
		closed := false
		if err := logger.Close(func() error { closed = true; return nil }); err != nil || !closed {
			t.Errorf("close: got %v, and the store was closed: %v", err, closed)
		}
	})
}

// Release ends the goroutines that Do keeps, and that of a call which the failed store has left behind, once it comes back.
func TestGuard_Release_EndsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := hclog.NewNullLogger()
		logger := NewGuard(l, nil)
		if err := logger.Do(func() error { return nil }); err != nil {
			t.Error(err)
		}
		goesOn, broken := make(chan struct{}), errors.New("disk is broken")
		if err := logger.Do(func() error {
			logger.broke(broken)
			<-goesOn
			return nil
		}); !errors.Is(err, broken) {
			t.Errorf("got %v, want %v", err, broken)
		}
		logger.Release()
		close(goesOn)
	})
}
