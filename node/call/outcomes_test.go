package call_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
)

var missing = call.Method[string, int]{Name: "missing"}

// An errgroup cancels its calls with the error of the first call that fails.
func TestCall_CauseOfAnotherCall(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		m := call.Method[string, float64]{Name: "m", Errors: []error{errDeclined}}
		handle(r, m, misbehave)
		for _, how := range []string{"declared", "undeclared", "panic", "bad result", "unknown write"} {
			_, cause := m.Call(t.Context(), r.targets[client], "k", how)
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(time.Second, func() { cancel(cause) })
			for range 2 { // The first call waits, and the second is canceled from the start.
				expect(t, <-start(ctx, missing, r.targets[client], "k", ""), notDone, context.Canceled)
			}
		}
	})
}

// A write with an unknown outcome is not hidden by a declared error. Its retries end at a handover.
func TestCall_HandlerKeepsReturningUnknown(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		outer, inner := call.Method[string, int]{Name: "outer"}, call.Method[string, int]{Name: "inner", Idempotent: true, Errors: []error{errDeclined}}
		handle(r, inner, func(context.Context, int, string, string) (int, error) {
			return 0, errors.Join(errDeclined, node.ErrUnknown)
		})
		handle(r, outer, func(ctx context.Context, i int, _, key string) (int, error) {
			return inner.Call(ctx, r.targets[i], key, "")
		})
		result := start(t.Context(), outer, r.targets[client], r.keyOn(0), r.keyOn(1))
		time.Sleep(time.Second)
		if took := r.Shutdown(0); took > 3*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
		expect(t, <-result, unknown)
	})
}

func TestShutdown_WaitsBrieflyForWaitingCalls(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		result := start(t.Context(), missing, r.targets[client], "k", "")
		synctest.Wait()
		time.AfterFunc(1500*time.Millisecond, func() {
			handle(r, missing, func(context.Context, int, string, string) (int, error) { return 0, nil })
		})
		r.Shutdown(client)
		time.Sleep(2 * time.Second)
		expect(t, <-result, done, nil)
	})
}

// sharedBytes is a codec that does not copy, and takes the given time to decode.
type sharedBytes time.Duration

func (sharedBytes) Marshal(v any) ([]byte, error) { return v.([]byte), nil }

func (d sharedBytes) Unmarshal([]byte, any) error {
	time.Sleep(time.Duration(d))
	return nil
}

func TestCall_WaitingCallsLeaveRoom(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		m, body := call.Method[[]byte, []byte]{Name: "missing", Codec: sharedBytes(0)}, make([]byte, 4<<20)
		local, remote, results := r.keyOn(0), r.keyOn(1), make(chan error, 70)
		for range cap(results) {
			go func() {
				_, err := m.Call(t.Context(), r.targets[0], local, body)
				results <- err
			}()
			synctest.Wait()
		}
		expect(t, <-results, notDone, node.ErrOverloaded)
		expect(t, <-start(t.Context(), where, r.targets[0], remote, ""), done, nil)
	})
}

func TestCall_HoldEndsWhileDecoding(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		m, owner := call.Method[[]byte, []byte]{Name: "m", Codec: sharedBytes(3 * time.Second)}, r.holder("k")
		handle(r, m, func(context.Context, int, string, []byte) ([]byte, error) { return nil, nil })
		r.Isolate(owner)
		defer r.Heal()
		_, err := m.Call(within(t, 4*time.Second), r.targets[owner], "k", nil)
		expect(t, err, notDone, node.ErrNoQuorum)
	})
}

// What other workers lack says nothing about a holder that is down.
func TestCall_CauseIsTheHolders(t *testing.T) {
	t.Parallel()
	withRig(t, true, func(t *testing.T, r *rig) {
		r.Kill(r.holder("k"))
		time.Sleep(time.Second)
		for range 10 {
			if err := <-start(within(t, 100*time.Millisecond), missing, r.targets[client], "k", ""); err == nil || errors.Is(err, call.ErrNoHandler) {
				t.Fatalf("got %v", err)
			}
		}
	})
}
