package oteltrace_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/oteltrace"
)

// The failure of an entity's handler marks the handler's span, and still reaches the caller.
func TestEnable_EntityErrors(t *testing.T) {
	run(t, oteltrace.Options{}, nodetest.Options{}, func(t *testing.T, c *cluster) {
		errOverdrawn := errors.New("overdrawn")
		tests := []struct {
			handle   func() error
			wantErr  error
			wantCode codes.Code
		}{
			{func() error { return nil }, nil, codes.Unset},
			{func() error { return errOverdrawn }, errOverdrawn, codes.Error},
			{func() error { return node.ErrOverloaded }, node.ErrOverloaded, codes.Error},
			{func() error { panic("broken") }, call.ErrPanic, codes.Error},
		}
		accounts, err := entity.Open[int](t.Context(), c.Node(c.owner), "accounts", &entity.Options{Errors: []error{errOverdrawn}})
		check(t, err)
		withdraw := entity.Define(accounts, "withdraw", func(_ context.Context, _ *entity.Entity[int], i int) (int, error) {
			return 0, tests[i].handle()
		})
		go accounts.Serve(t.Context()) // Stops with the test.
		time.Sleep(time.Second)
		for i, test := range tests {
			c.spans.Reset()
			if _, err := withdraw.Call(t.Context(), "acme", i); !errors.Is(err, test.wantErr) {
				t.Errorf("got %v, want %v", err, test.wantErr)
			}
			if got := c.only("oarlock handle entity/accounts").Status().Code; got != test.wantCode {
				t.Errorf("after %v: got the status %v, want %v", test.wantErr, got, test.wantCode)
			}
		}
	})
}
