package base

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/timing"
)

// The first reason to stop is the reason that callers see.
func TestRuntime_BeginStop(t *testing.T) {
	for _, reasons := range [][2]error{{nil, ErrRemoved}, {ErrRemoved, nil}, {ErrRemoved, ErrNoSpace}} {
		var rt Runtime
		if err := rt.SessionEndedErr(); !errors.Is(err, ErrLost) {
			t.Errorf("while running: got %v, want ErrLost", err)
		}
		if !rt.BeginStop(reasons[0]) || rt.BeginStop(reasons[1]) || rt.Err() != reasons[0] {
			t.Errorf("%v: got %v, want only the first call to count", reasons, rt.Err())
		}
		if err := rt.SessionEndedErr(); !errors.Is(err, ErrClosed) {
			t.Errorf("%v: got %v, want ErrClosed", reasons, err)
		}
	}
}

// The timeout of an attempt doubles up to a bound that a short RequestTimeout does not lower.
func TestRuntime_NextTimeout(t *testing.T) {
	const s = time.Second
	for _, c := range []struct{ request, last, want time.Duration }{
		{s, 2 * s, 4 * s}, {s, 8 * s, 10 * s}, {60 * s, 8 * s, 16 * s}, {s, 30 * s, 30 * s},
	} {
		rt := Runtime{Config: Config{RequestTimeout: c.request}}
		rt.SetConditions(timing.Conditions{})
		if got := rt.NextTimeout(c.last); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// A refused Take uses up nothing.
func TestQuota_Take(t *testing.T) {
	var q Quota
	got := []bool{q.Take(6, 10), q.Take(5, 10), q.Take(4, 10), q.Take(1, 10)}
	if want := []bool{true, false, true, false}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
