package hold

import (
	"context"
	"errors"
	"testing"

	"github.com/oarlock/oarlock/node/internal/base"
)

// A hold ends its contexts in any order, so a function can return while its own context is still alive.
func TestHold_WatchedEndPrecedesTheContext(t *testing.T) {
	h := Following(context.Background())
	tracked := &base.TrackedContext{Context: t.Context(), Hold: h}
	h.Notify(base.ErrHandedOver)
	if err := tracked.Result(nil); err != nil {
		t.Errorf("without a watch: got %v, want nil", err)
	}
	h.Watch()
	if err := tracked.Result(nil); !errors.Is(err, base.ErrHandedOver) {
		t.Errorf("after a watch: got %v, want ErrHandedOver", err)
	}
}
