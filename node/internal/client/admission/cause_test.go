package admission

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

// A call that a hand-over interrupts in the queue was canceled, and its error blames no quorum.
func TestQueue_Enter_HandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := New(Policy{limit: 1, growth: time.Hour}, &base.Refusals{})
		running, err := q.Enter(t.Context(), Call{Cost: 1})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Millisecond, func() { cancel(base.ErrHandedOver) })
		_, err = q.Enter(ctx, Call{Cost: 1})
		for _, want := range []error{context.Canceled, base.ErrHandedOver, base.ErrNoQuorum} {
			if !errors.Is(err, want) || strings.Contains(err.Error(), base.ErrNoQuorum.Error()) {
				t.Errorf("got %v, want an error that matches %q and has no word of a quorum", err, want)
			}
		}
		running.Leave(true)
		time.Sleep(2 * time.Second) // The queue's timers end.
	})
}
