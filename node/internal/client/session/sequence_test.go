package session

import (
	"context"
	"errors"
	"testing"
	"time"
)

// The low-water mark is the highest number up to which all operations have finished, in any order.
func TestSequence_Low(t *testing.T) {
	var q sequence
	begin := func() (seq, low uint64) {
		seq, low, err := q.begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return seq, low
	}
	for range 4 {
		begin()
	}
	for _, step := range []struct{ finish, low uint64 }{{2, 0}, {4, 0}, {1, 2}, {3, 4}} {
		q.finish(step.finish)
		if q.low != step.low {
			t.Errorf("after finishing %d: low = %d, want %d", step.finish, q.low, step.low)
		}
	}
	if seq, low := begin(); seq != 5 || low != 4 {
		t.Errorf("begin: got %d, %d, want 5, 4", seq, low)
	}
}

// A session has a bounded number of operations in flight. A further operation waits for the oldest
// to finish, unless it cancels an operation in flight.
func TestSequence_Bound(t *testing.T) {
	var q sequence
	for range maxOpsInFlight {
		if _, _, err := q.begin(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, _, err := q.begin(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("one more than may be under way: got %v, want it to wait", err)
	}
	if seq, _, err := q.beginCancel(ctx, 5); err != nil || seq != maxOpsInFlight+1 {
		t.Errorf("one that cancels another: got number %d, %v, want %d", seq, err, maxOpsInFlight+1)
	}
	q.finish(7)
	if _, _, err := q.beginCancel(ctx, 7); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("one that cancels what is answered: got %v, want it to wait", err)
	}
	begun := make(chan uint64)
	go func() { // stops when there is room
		seq, _, _ := q.begin(t.Context())
		begun <- seq
	}()
	q.finish(2)
	q.finish(1)
	if seq := <-begun; seq != maxOpsInFlight+2 {
		t.Errorf("once there is room: got number %d, want %d", seq, maxOpsInFlight+2)
	}
}
