package node_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An observer sees each call with the caller's context and its outcome, until it is removed. Only
// the calls that the cluster could not serve count as failures.
func TestObserver_Calls(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		type traceKey struct{}
		type seen struct {
			Call    node.Call
			Outcome node.Outcome
			Failed  bool
		}
		var got []seen
		i := c.AwaitOwner(1)
		n, ctx := c.Node(i), context.WithValue(t.Context(), traceKey{}, true)
		removeEmpty := n.AddObserver(node.Observer{})
		remove := n.AddObserver(node.Observer{Call: func(ctx context.Context, call node.Call) func(node.Outcome, error) {
			if ctx.Value(traceKey{}) == nil {
				return nil
			}
			return func(o node.Outcome, _ error) { got = append(got, seen{call, o, o.Failed()}) }
		}})
		second := func() context.Context {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			t.Cleanup(cancel)
			return ctx
		}
		s := n.ShardAt(1)
		s.Get(ctx, "k")
		s.Put(ctx, "k", nil, nil)
		s.CompareAndSwap(ctx, "k", 0, nil, nil)
		l, _ := s.Lock(ctx, "l", nil)
		s.TryLock(ctx, "l", nil)
		s.Lock(second(), "l", nil)
		l.Unlock(ctx)
		removeEmpty()

		c.Isolate(i)
		time.Sleep(3 * time.Second)
		expired := second()
		s.Get(expired, "k")
		s.Get(expired, "k")
		// The cause of a cancellation may be the error of another call.
		canceled, cancel := context.WithCancelCause(ctx)
		time.AfterFunc(time.Second, func() { cancel(node.ErrNoSpace) })
		s.Get(canceled, "k")
		remove()
		s.Get(second(), "k")

		call := func(op, name string, waits bool) node.Call {
			return node.Call{Op: op, Shard: 1, Name: name, Waits: waits}
		}
		want := []seen{
			{call("get", "k", false), node.OutcomeNotFound, false},
			{call("put", "k", false), node.OutcomeOK, false},
			{call("compare and swap", "k", false), node.OutcomeConflict, false},
			{call("lock", "l", true), node.OutcomeOK, false},
			{call("lock", "l", false), node.OutcomeHeld, false},
			{call("lock", "l", true), node.OutcomeHeld, false},
			{call("release", "l", false), node.OutcomeOK, false},
			{call("get", "k", false), node.OutcomeNoQuorum, true},
			{call("get", "k", false), node.OutcomeCanceled, false},
			{call("get", "k", false), node.OutcomeCanceled, false},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("calls (-want +got):\n%s", diff)
		}
	})
}
