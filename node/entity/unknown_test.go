package entity

import (
	"context"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func (r *rig) wantStored(key, want string) {
	r.t.Helper()
	record := &pb.Record{}
	must(readStored(r.t.Context(), r.shard(), keys.State(key), record))
	if got := string(record.GetState().GetValue()); got != want {
		r.t.Errorf("%s: got the state %s, want %s", key, got, want)
	}
}

// Calls, alarms and messages keep the fields that the state's type lacks. A new version, a reset and Delete do not.
func TestState_UnknownFields(t *testing.T) {
	const stored = `{"Balance":1,"Credit":500}`
	setup{opts: Options{Version: 1}}.run(t, func(t *testing.T, r *rig) {
		for _, key := range []string{"call", "alarm", "message", "paid", "deleted"} {
			r.store(key, stored, 1)
		}
		r.store("older", stored, 0)
		r.do("call", add(1))
		r.do("call", add(1))
		r.wantStored("call", `{"Balance":3,"Credit":500,"Rung":0}`)
		r.do("alarm", wakeIn(0))
		r.await("alarm", account{Balance: 1, Rung: 1}, retryInterval)
		r.wantStored("alarm", `{"Balance":1,"Credit":500,"Rung":1}`)
		r.do("sender", r.send("message", add(1)))
		r.await("message", account{Balance: 2}, retryInterval)
		r.wantStored("message", `{"Balance":2,"Credit":500,"Rung":0}`)

		r.do("older", add(1))
		r.wantStored("older", `{"Balance":2,"Rung":0}`)
		r.do("paid", add(-1))
		r.wantStored("paid", `{"Balance":0,"Credit":500,"Rung":0}`)
		r.do("deleted", edit((*Entity[account]).Delete))
		r.do("deleted", add(1))
		r.wantStored("deleted", `{"Balance":1,"Rung":0}`)

		r.store("large", `{"Credit":"`+strings.Repeat("x", MaxState-100)+`"}`, 1)
		harness.WantErr(t, "grow beside a large unknown field", r.try(t.Context(), "large", note(strings.Repeat("x", 100))), node.ErrTooLarge)
	})
}

// serveRelease serves one release of a service, whose only operation applies change.
func serveRelease[S any](t *testing.T, n *node.Node, change func(*S)) (call func() S, stop func()) {
	k := must(Open[S](t.Context(), n, "accounts", nil))
	op := Define(k, "change", func(_ context.Context, e *Entity[S], _ int) (S, error) {
		change(&e.State)
		return e.State, nil
	})
	return func() S { return must(op.Call(t.Context(), "acme", 0)) }, serve(t, k)
}

// A field that a new release has added survives a rollback, during which the old release changes the entity.
func TestState_Rollback(t *testing.T) {
	type (
		oldAccount struct{ Balance int }
		newAccount struct{ Balance, Credit int }
	)
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		restart := func(stop func()) {
			stop()
			c.Shutdown(0)
			c.Restart(0)
		}
		credit, stop := serveRelease(t, c.Node(0), func(a *newAccount) { a.Credit += 500 })
		credit()
		restart(stop)
		deposit, stop := serveRelease(t, c.Node(0), func(a *oldAccount) { a.Balance += 100 })
		deposit()
		restart(stop)
		get, _ := serveRelease(t, c.Node(0), func(*newAccount) {})
		if got, want := get(), (newAccount{100, 500}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
