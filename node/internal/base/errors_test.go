package base

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Each error matches the sentinels that tell a caller what happened, and no others.
func TestErrors_Sentinels(t *testing.T) {
	fenced, cancel := context.WithCancelCause(t.Context())
	cancel(ErrFenced)
	of := func(s fsmpb.Result_Status) error {
		_, err := CheckResult("put", &fsmpb.Result{Status: s}, nil)
		return err
	}
	for _, c := range []struct {
		err       error
		want      []error
		fromShard bool
	}{
		{of(fsmpb.Result_OK), nil, false},
		{of(fsmpb.Result_FENCED), []error{ErrFenced}, true},
		{of(fsmpb.Result_INVALID), []error{ErrInvalid}, true},
		{of(fsmpb.Result_CONFLICT), []error{ErrConflict}, true},
		{ContextError(fenced, "put", false), []error{ErrNoQuorum, ErrFenced}, false},
		{ContextError(fenced, "put", true), []error{ErrUnknown, ErrFenced}, false},
		{Overloaded(1, "writes", 1), []error{ErrOverloaded, ErrNoQuorum}, false},
		{ErrSessionEnded, []error{ErrUnknown}, false},
	} {
		for _, target := range []error{ErrFenced, ErrInvalid, ErrConflict, ErrNoQuorum, ErrUnknown, ErrOverloaded, ErrNoSession} {
			want := slices.Contains(c.want, target)
			if got := errors.Is(c.err, target); got != want {
				t.Errorf("errors.Is(%v, %v): got %v", c.err, target, got)
			}
			if got := IsShardReply(c.err, target); got != (want && c.fromShard) {
				t.Errorf("IsShardReply(%v, %v): got %v", c.err, target, got)
			}
		}
	}
}
