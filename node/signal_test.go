package node

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The channel of a signal or a hold is closed whether it was asked for before the end or after it, and never without one.
func TestSignal_Channel(t *testing.T) {
	for _, early := range []bool{true, false} {
		var s signal
		var h hold
		h.init(nil, 1, nil)
		if early && (isClosed(s.channel()) || isClosed(h.channel())) {
			t.Error("closed before the end")
		}
		for range 2 {
			s.fire()
			h.end(ErrLost)
		}
		if cause := context.Cause(h.context(t.Context())); !isClosed(s.channel()) || !isClosed(h.channel()) || !errors.Is(cause, ErrLost) {
			t.Errorf("asked for early %v: got closed %v and %v, the cause %v", early, isClosed(s.channel()), isClosed(h.channel()), cause)
		}
	}
}

// One at a time has a turn, all that wait get it, and who gives up takes nothing.
func TestTurn_Take(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x turn
		var all sync.WaitGroup
		began := time.Now()
		for range 3 {
			all.Go(func() { // stops after its turn
				if err := x.take(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
				x.leave()
			})
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		if err := x.take(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v while another has it, want the end of ctx", err)
		}
		if all.Wait(); time.Since(began) != 3*time.Second {
			t.Errorf("three turns of a second took %v", time.Since(began))
		}
	})
}
