package call_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/pool"
)

var errDeclined = errors.New("declined")

func misbehave(_ context.Context, _ int, _, how string) (float64, error) {
	switch how {
	case "declared":
		return 1, fmt.Errorf("card: %w", errDeclined)
	case "undeclared":
		return 1, node.ErrNoQuorum
	case "long error":
		return 1, errors.New(strings.Repeat("x", 9<<20))
	case "unknown write":
		return 1, fmt.Errorf("put: %w", node.ErrUnknown)
	case "panic":
		panic("boom")
	case "bad result":
		return math.NaN(), nil
	}
	return 1, nil
}

// A handler's result looks the same to a local and a remote caller, and to their observers.
func TestCall_Results(t *testing.T) {
	withTargets(t, func(t *testing.T, r *rig) {
		m := call.Method[string, float64]{Name: "m", Errors: []error{errDeclined}}
		handle(r, m, misbehave)
		const key = "\xff"
		for _, from := range []int{r.holder(key), client} {
			var observed node.Outcome
			r.Node(from).AddObserver(node.Observer{Call: func(_ context.Context, c node.Call) func(node.Outcome, error) {
				if c != (node.Call{Op: "call", Method: "m", Name: key, Shard: r.Node(from).Shard(key).ID()}) {
					return nil
				}
				return func(o node.Outcome, _ error) { observed = o }
			}})
			for _, c := range []struct {
				how, want, text string
				observed        node.Outcome
				matches         []error
			}{
				{"fine", done, "<nil>", node.OutcomeOK, nil},
				{"declared", done, "card: declined", node.OutcomeHandlerError, []error{errDeclined}},
				{"undeclared", done, node.ErrNoQuorum.Error(), node.OutcomeHandlerError, nil},
				{"long error", done, "xxx", node.OutcomeHandlerError, nil},
				{"unknown write", unknown, "put: ", node.OutcomeUnknown, nil},
				{"panic", done, "boom", node.OutcomeError, []error{call.ErrPanic}},
				{"bad result", done, "NaN", node.OutcomeError, []error{node.ErrBadValue}},
			} {
				got, err := m.Call(t.Context(), r.targets[from], key, c.how)
				expect(t, err, c.want, c.matches...)
				if (got == 1) != (err == nil) || !strings.Contains(fmt.Sprint(err), c.text) || errors.Is(err, node.ErrNoQuorum) || observed != c.observed {
					t.Errorf("%s from node %d: got %v and %.200v, observed as %s", c.how, from, got, err, observed)
				}
			}
			_, err := call.Method[int, float64]{Name: "m"}.Call(t.Context(), r.targets[from], key, 1)
			expect(t, err, notDone, node.ErrInvalid)
			_, err = call.Method[string, bool]{Name: "m"}.Call(t.Context(), r.targets[from], key, "fine")
			expect(t, err, done, node.ErrBadValue)
		}
	})
}

type (
	traceKey struct{}
	otherKey struct{}
	tracer   struct{}
)

func (tracer) Inject(ctx context.Context, carrier map[string]string) {
	carrier["trace"], _ = ctx.Value(traceKey{}).(string)
}

func (tracer) Extract(ctx context.Context, carrier map[string]string) context.Context {
	return context.WithValue(ctx, traceKey{}, carrier["trace"])
}

func TestCall_Context(t *testing.T) {
	withTargets(t, func(t *testing.T, r *rig) {
		m, ended := call.Method[string, int]{Name: "m", Propagator: tracer{}}, make(chan context.Context, 1)
		handle(r, m, func(ctx context.Context, _ int, _, _ string) (int, error) {
			<-ctx.Done()
			ended <- ctx
			return 0, ctx.Err()
		})
		owner := r.holder("k")
		for _, from := range []int{owner, client} {
			ctx := context.WithValue(context.WithValue(within(t, time.Second), traceKey{}, "t1"), otherKey{}, 1)
			expect(t, <-start(ctx, m, r.targets[from], "k", ""), unknown, context.DeadlineExceeded)
			got := <-ended
			if deadline, _ := got.Deadline(); time.Since(deadline).Abs() > 50*time.Millisecond || got.Value(traceKey{}) != "t1" || got.Value(otherKey{}) != nil {
				t.Errorf("from node %d: deadline in %v, trace %v, other value %v", from, time.Until(deadline), got.Value(traceKey{}), got.Value(otherKey{}))
			}

			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			expect(t, <-start(ctx, m, r.targets[from], "k", ""), unknown, context.Canceled)
			if err := (<-ended).Err(); !errors.Is(err, context.Canceled) {
				t.Errorf("from node %d: the handler's context ended with %v", from, err)
			}
			expect(t, <-start(ctx, m, r.targets[from], "k", ""), notDone, context.Canceled)

			expect(t, <-start(t.Context(), m, r.targets[from], "k", ""), unknown, context.DeadlineExceeded)
			<-ended
		}

		r.Isolate(owner) // A local call needs no network, and ends with the hold.
		expect(t, <-start(within(t, time.Minute), m, r.targets[owner], "k", ""), unknown)
		if cause := context.Cause(<-ended); !errors.Is(cause, node.ErrLost) {
			t.Errorf("after the loss of the hold, the handler's context ended with %v", cause)
		}
		expect(t, <-start(within(t, time.Second), m, r.targets[owner], "k", ""), notDone, node.ErrNoQuorum)
		r.Heal()
	})
}

func TestMethod_BadArguments(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		type method = call.Method[[]byte, []byte]
		n, m := r.Node(client), method{Name: "m", Codec: call.Bytes, Propagator: tracer{}}
		handle(r, m, func(_ context.Context, _ int, key string, b []byte) ([]byte, error) { return append(b, key...), nil })
		fn := func(context.Context, string, []byte) ([]byte, error) { return nil, nil }
		handled := func(_ func(), err error) error { return err }
		called := func(_ []byte, err error) error { return err }
		for _, c := range []struct{ err, want error }{
			{handled(m.Handle(r.Node(0), fn)), node.ErrConflict},
			{handled(m.Handle(n, nil)), node.ErrInvalid},
			{handled(m.Handle(nil, fn)), node.ErrInvalid},
			{handled(m.Handle((*pool.Pool)(nil), fn)), node.ErrInvalid},
			{handled(method{}.Handle(n, fn)), node.ErrInvalid},
			{handled(method{Name: "x", Errors: []error{nil}}.Handle(n, fn)), node.ErrInvalid},
			{handled(method{Name: "x", Errors: []error{errDeclined, errors.New("declined")}}.Handle(n, fn)), node.ErrInvalid},
			{called(m.Call(t.Context(), (*node.Node)(nil), "k", nil)), node.ErrInvalid},
			{called(method{Name: "\xff"}.Call(t.Context(), n, "k", nil)), node.ErrInvalid},
			{called(method{Name: strings.Repeat("x", 513)}.Call(t.Context(), n, "k", nil)), node.ErrTooLarge},
			{called(call.Method[int, []byte]{Name: "m", Codec: call.Bytes}.Call(t.Context(), n, "k", 1)), node.ErrInvalid},
			{called(m.Call(t.Context(), n, strings.Repeat("k", 1025), nil)), node.ErrTooLarge},
			{called(m.Call(t.Context(), n, "k", make([]byte, 4<<20+1))), node.ErrTooLarge},
			{called(m.Call(context.WithValue(t.Context(), traceKey{}, strings.Repeat("x", 16<<10)), n, "k", nil)), node.ErrTooLarge},
		} {
			expect(t, c.err, notDone, c.want)
		}
		if got, err := m.Call(t.Context(), n, "", make([]byte, 4<<20)); len(got) != 4<<20 {
			t.Errorf("the largest request and result: got %d bytes and %v", len(got), err)
		}
		expect(t, called(m.Call(t.Context(), n, "k", make([]byte, 4<<20))), done, node.ErrBadValue)
		r.Close(client)
		expect(t, called(m.Call(t.Context(), n, "k", nil)), notDone, node.ErrClosed)
		expect(t, handled(m.Handle(n, fn)), notDone, node.ErrClosed)
	})
}
