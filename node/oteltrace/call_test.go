package oteltrace_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"

	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/oteltrace"
)

// A call to a key's owner or to an entity continues the caller's trace, from any node.
func TestEnable_Calls(t *testing.T) {
	run(t, oteltrace.Options{}, nodetest.Options{}, func(t *testing.T, c *cluster) {
		method := call.Method[int, int]{Name: "charge"}
		var deposits []*entity.Operation[int, int]
		for _, n := range c.Nodes() {
			accounts, err := entity.Open[int](t.Context(), n, "accounts", nil)
			check(t, err)
			deposit := entity.Define(accounts, "deposit", func(ctx context.Context, _ *entity.Entity[int], _ int) (int, error) {
				_, err := n.Shard("k").Put(ctx, "k", nil, nil)
				return 0, err
			})
			deposits = append(deposits, deposit)
			go accounts.Serve(t.Context()) // Stops with the test.
			_, err = method.Handle(n, deposit.Call)
			check(t, err)
		}
		time.Sleep(time.Second)
		for _, from := range []int{c.owner, c.other} {
			c.spans.Reset()
			ctx, span := c.provider.Tracer("test").Start(t.Context(), "request")
			_, err := method.Call(ctx, c.Node(from), "acme", 1)
			check(t, err)
			span.End()
			c.wantPath("request", "oarlock call charge", "oarlock handle charge", "oarlock call entity/accounts", "oarlock handle entity/accounts", "oarlock put")
			c.only("oarlock call charge")

			c.spans.Reset()
			_, err = deposits[from].Call(t.Context(), "acme", 1)
			check(t, err)
			c.wantPath("oarlock call entity/accounts", "oarlock handle entity/accounts", "oarlock put")
		}
	})
}

// Only failures are errors. A key appears, as valid UTF-8, only with Options.Keys.
func TestEnable_ErrorsAndKeys(t *testing.T) {
	const key = "customer\xff"
	for _, keys := range []bool{false, true} {
		run(t, oteltrace.Options{Keys: keys}, nodetest.Options{}, func(t *testing.T, c *cluster) {
			n := c.Node(c.owner)
			for name, handler := range map[string]func(context.Context, string, int) (int, error){
				"fail":  func(context.Context, string, int) (int, error) { return 0, errors.New(key) },
				"panic": func(context.Context, string, int) (int, error) { panic(key) },
			} {
				method := call.Method[int, int]{Name: name}
				_, err := method.Handle(n, handler)
				check(t, err)
				_, _ = method.Call(t.Context(), n, key, 0)
			}
			_, _ = n.Shard(key).Get(t.Context(), key)
			c.Isolate(c.owner)
			_, _ = n.Shard(key).Put(t.Context(), key, nil, nil)
			for name, want := range map[string]codes.Code{"get": codes.Unset, "put": codes.Error, "handle fail": codes.Error, "handle panic": codes.Error} {
				span := c.only("oarlock " + name)
				if got := span.Status().Code; got != want {
					t.Errorf("%s: got the status %v, want %v", name, got, want)
				}
				text := fmt.Sprint(span.Attributes(), span.Status(), span.Events())
				if strings.Contains(text, "customer") != keys || strings.Contains(text, key) {
					t.Errorf("%s: got %q, want valid UTF-8, and the key only if Keys (%v) is set", name, text, keys)
				}
			}
		})
	}
}
