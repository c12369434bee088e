package session

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
)

// A write waits out a full queue at the owner. No other failure is repeated.
func TestUntilAdmitted(t *testing.T) {
	for _, c := range []struct {
		err   error
		lasts time.Duration
		want  error
	}{
		{base.ErrOverloaded, 3 * time.Second, nil},
		{base.ErrOverloaded, time.Hour, context.DeadlineExceeded},
		{base.ErrUnknown, time.Nanosecond, base.ErrUnknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second+time.Nanosecond)
			defer cancel()
			began := time.Now()
			_, err := untilAdmitted(ctx, func() (*fsmpb.Result, error) {
				if time.Since(began) < c.lasts {
					return nil, c.err
				}
				return &fsmpb.Result{}, nil
			})
			if !errors.Is(err, c.want) {
				t.Errorf("%v for %v: got %v, want %v", c.err, c.lasts, err, c.want)
			}
		})
	}
}
