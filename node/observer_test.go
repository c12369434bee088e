package node_test

import (
	"context"
	"errors"
	"slices"
	"sync"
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

// Each way of losing a shard has its own cause, and the next owner knows whether it was released.
func TestObserver_OwnershipCauses(t *testing.T) {
	for _, tc := range []struct {
		lost, gained node.OwnershipCause
		fault        func(c *nodetest.Cluster, owner int)
	}{
		{node.CauseRebalance, node.CauseHandover, func(c *nodetest.Cluster, i int) { c.PinOwner(1, (i+1)%3) }},
		{node.CauseShutdown, node.CauseHandover, func(c *nodetest.Cluster, i int) { c.Shutdown(i) }},
		{node.CauseStopped, node.CauseFailover, (*nodetest.Cluster).Close},
		{node.CauseLeaseExpired, node.CauseFailover, (*nodetest.Cluster).Isolate},
		{node.CauseDrain, node.CauseHandover, func(c *nodetest.Cluster, i int) {
			c.Add(nil)
			c.Await("the node is drained", func() bool { return c.Node(i).Drain(context.Background()) == nil })
		}},
		{node.CauseStopped, node.CauseFailover, func(c *nodetest.Cluster, i int) {
			c.Disk(i).Fail(errors.New("broken disk"))
			c.Node(i).ShardAt(1).Put(context.Background(), "k", nil, nil)
		}},
		// Only a node whose clock stood still has a valid lease when it learns of its successor.
		{node.CauseSuperseded, node.CauseFailover, func(c *nodetest.Cluster, i int) {
			c.Freeze(i)
			c.Isolate(i)
			time.Sleep(5 * time.Second)
			c.Heal()
		}},
	} {
		t.Run(string(tc.lost), func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				c.AwaitSettled()
				var (
					mu  sync.Mutex
					got []node.OwnershipChange
				)
				for _, n := range c.Nodes() {
					n.AddObserver(node.Observer{Ownership: func(x node.OwnershipChange) {
						mu.Lock()
						defer mu.Unlock()
						if x.Shard == 1 {
							got = append(got, x)
						}
					}})
				}
				tc.fault(c, c.AwaitOwner(1))
				var two []node.OwnershipChange
				c.Await("a loss and a gain", func() bool {
					mu.Lock()
					defer mu.Unlock()
					two = slices.SortedStableFunc(slices.Values(got), func(a, b node.OwnershipChange) int { return int(a.Token) - int(b.Token) })
					return len(two) >= 2 && !two[0].Gained // The shard may move on before its old owner hears of it.
				})
				if loss, gain := two[0], two[1]; loss.Gained || loss.Cause != tc.lost || !gain.Gained || gain.Cause != tc.gained || gain.Token <= loss.Token {
					t.Errorf("got %+v, want a loss by %s and then a gain by %s with a higher token", two, tc.lost, tc.gained)
				}
			})
		})
	}
}
