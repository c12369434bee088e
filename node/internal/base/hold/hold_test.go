package hold

import (
	"context"
	"errors"
	"testing"

	"github.com/oarlock/oarlock/node/internal/base"
)

// A hold's channel is closed by End and not earlier, whether the channel was requested before or
// after.
func TestHold_Channel(t *testing.T) {
	for _, early := range []bool{true, false} {
		var h Hold
		h.Init(nil, 1, nil)
		if early && isClosed(h.Done()) {
			t.Error("closed before End")
		}
		for range 2 {
			h.End(base.ErrLost)
		}
		if cause := context.Cause(h.Context(t.Context())); !isClosed(h.Done()) || !errors.Is(cause, base.ErrLost) {
			t.Errorf("requested early %v: got closed %v and the cause %v", early, isClosed(h.Done()), cause)
		}
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
