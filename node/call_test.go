package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// onlyCalls is a node that has nothing but calls, with a RequestTimeout of a second.
func onlyCalls() *Node {
	n := &Node{c: Config{RequestTimeout: time.Second}}
	n.life.init()
	return n
}

func mustBegin(ctx context.Context, t *testing.T, n *Node) (c context.Context, end func()) {
	t.Helper()
	c, end, err := n.begin(ctx, true)
	if err != nil {
		t.Fatal(err)
	}
	return c, end
}

// The context of a call ends with the caller's, with the node, or after RequestTimeout, and says why: whether it was asked for before or not, to those who wait in an
// owner's queue, and through the contexts made from it.
func TestCall_Ends(t *testing.T) {
	left := errors.New("the caller left")
	for name, c := range map[string]struct {
		end        func(n *Node, leave context.CancelCauseFunc)
		err, cause error
	}{
		"caller":  {func(_ *Node, leave context.CancelCauseFunc) { leave(left) }, context.Canceled, left},
		"node":    {func(n *Node, _ context.CancelCauseFunc) { n.life.cancel(ErrClosed) }, context.Canceled, ErrClosed},
		"timeout": {func(*Node, context.CancelCauseFunc) { time.Sleep(time.Millisecond) }, context.DeadlineExceeded, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := onlyCalls()
				caller, leave := context.WithCancelCause(t.Context())
				defer leave(nil)
				quiet, end := mustBegin(caller, t, n)
				defer end()
				waits, end := mustBegin(caller, t, n)
				defer end()
				asked, end := mustBegin(caller, t, n)
				defer end()
				derived, cancel := context.WithTimeout(asked, time.Hour)
				defer cancel()
				waited := make(chan error, 1)
				go func() { // stops when its context ends
					_, err := newQueued(nil).wait(waits, nil)
					waited <- err
				}()
				time.Sleep(time.Second - time.Millisecond)
				all := map[string]context.Context{"that nobody asked": quiet, "that was waited for": waits, "that was asked": asked, "made from another": derived}
				for what, ctx := range all {
					if ctx.Err() != nil {
						t.Fatalf("a context %s has ended too soon: %v", what, context.Cause(ctx))
					}
				}
				c.end(n, leave)
				if err := <-waited; !errors.Is(err, errNotOwner) {
					t.Errorf("an operation whose caller gave up: got %v, want %v", err, errNotOwner)
				}
				for what, ctx := range all {
					<-ctx.Done()
					if err, cause := ctx.Err(), context.Cause(ctx); !errors.Is(err, c.err) || !errors.Is(cause, c.cause) {
						t.Errorf("a context %s: got %v, %v, want %v, %v", what, err, cause, c.err, c.cause)
					}
				}
			})
		})
	}
}

// Nothing is left of a call that has returned: what was made from its context has ended, at once and not by way of a goroutine, and so has what is made later.
func TestCall_Returned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := onlyCalls()
		quiet, end := mustBegin(t.Context(), t, n)
		end()
		if !errors.Is(quiet.Err(), context.Canceled) || !errors.Is(context.Cause(quiet), context.Canceled) {
			t.Errorf("a context that nobody asked: got %v, %v", quiet.Err(), context.Cause(quiet))
		}
		asked, end := mustBegin(t.Context(), t, n)
		derived, cancel := context.WithCancel(asked)
		defer cancel()
		end()
		if derived.Err() == nil {
			t.Error("a context goes on after the call from whose it was made")
		}
		n.life.calls.close() // waits for those that have not returned
	})
}

// A call has its caller's deadline, or else RequestTimeout if it is bounded.
func TestCall_Deadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := onlyCalls()
		own, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, c := range []struct {
			caller  context.Context
			bounded bool
			want    time.Duration // 0: none
		}{{own, true, time.Minute}, {own, false, time.Minute}, {t.Context(), true, time.Second}, {t.Context(), false, 0}} {
			ctx, end, err := n.begin(c.caller, c.bounded)
			if err != nil {
				t.Fatal(err)
			}
			for _, asked := range []string{"before", "after"} {
				at, ok := ctx.Deadline()
				if ok != (c.want > 0) || ok && time.Until(at) != c.want {
					t.Errorf("bounded %v, %s it was asked: got %v, %v, want %v", c.bounded, asked, at, ok, c.want)
				}
				_ = ctx.Done()
			}
			end()
		}
	})
}

// A call that looks at its context, and whose operation is answered, allocates one thing, and not three contexts.
func TestCall_Allocations(t *testing.T) {
	n := onlyCalls()
	caller, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	op := newQueued(nil)
	if got := testing.AllocsPerRun(100, func() {
		ctx, end, err := n.begin(caller, true)
		if err != nil {
			t.Fatal(err)
		}
		op.done <- opOutcome{err: ctx.Err()}
		if _, err := op.wait(ctx, nil); err != nil {
			t.Error(err)
		}
		end()
	}); got > 1 {
		t.Errorf("got %v allocations, want 1", got)
	}
}
