package call

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

// A call follows a hint and outlasts a handover. While it waits, it sends only probes.
func TestCall_FindsHolder(t *testing.T) {
	runRig(t, succeed, func(t *testing.T, r *rig) {
		r.draining.Store(true)
		time.AfterFunc(3*time.Second, func() { r.holder.Store(2); r.draining.Store(false) })
		r.call(Request{}, nil, 1)
		if old, next := r.requests[1].Load(), r.requests[2].Load(); old != 1 || next != 1 {
			t.Errorf("the holders got the body %d and %d times, want once each", old, next)
		}
		r.call(Request{Method: "other"}, ErrNoHandler, 0)
		if got := r.admitted.Load(); got != 0 {
			t.Errorf("%d admissions were never left", got)
		}
	})
}

// After a lost reply, on either hop, only an idempotent call runs again.
func TestCall_LostReply(t *testing.T) {
	for _, sender := range []int{0, 2} {
		for _, idempotent := range []bool{false, true} {
			runRig(t, func(ctx context.Context, r *rig) error {
				if !Retried(ctx) {
					r.reset(sender, 1)
				}
				return nil
			}, func(_ *testing.T, r *rig) {
				if sender != 0 {
					r.drop(0, 1)
				}
				if idempotent {
					r.call(Request{Idempotent: true}, nil, 2)
				} else {
					r.call(Request{}, base.ErrUnknown, 1)
				}
			})
		}
	}
}

// A silent holder, or one that shuts down, gets no call. The outcome is therefore known.
func TestCall_NoContact(t *testing.T) {
	for _, fault := range []func(*rig){
		func(r *rig) { r.drop(0, 1); r.drop(2, 1) },
		func(r *rig) { r.drop(0, 1); r.ignoreRelays.Store(true) },
		func(r *rig) { r.services[1].StopServing() },
	} {
		runRig(t, succeed, func(t *testing.T, r *rig) {
			r.call(Request{}, nil, 1)
			fault(r)
			time.Sleep(time.Second)
			r.call(Request{}, base.ErrNoQuorum, 0)
			if r.requests[2].Load() != 0 {
				t.Error("a node that cannot relay got the call")
			}
		})
	}
}

// Calls pass through a third node while a link is down, and only then.
func TestCall_Relay(t *testing.T) {
	runRig(t, succeed, func(t *testing.T, r *rig) {
		r.drop(0, 1)
		r.call(Request{}, nil, 1)
		for round := range 200 {
			began := time.Now()
			r.call(Request{}, nil, 1)
			if time.Since(began) > 10*time.Millisecond {
				t.Fatalf("call %d took %v", round, time.Since(began))
			}
			time.Sleep(100 * time.Millisecond)
			if round == 50 {
				r.reset(0, 1)
			}
		}
		if got := r.requests[2].Load(); got < 50 || got > 160 {
			t.Errorf("%d calls were relayed, want those of the outage and of one more ping", got)
		}
	})
}

// The loss of the hold ends a handler's context, and its error is then no answer. An abandoned handler
// leaves its admission once.
func TestHandler_LostHold(t *testing.T) {
	runRig(t, func(ctx context.Context, r *rig) error {
		Abandon(ctx)
		if r.admitted.Load() != 0 {
			r.t.Error("an abandoned handler has kept its admission")
		}
		r.lose()
		<-ctx.Done()
		if context.Cause(ctx) != base.ErrLost {
			r.t.Errorf("got the cause %v, want ErrLost", context.Cause(ctx))
		}
		return ctx.Err()
	}, func(t *testing.T, r *rig) {
		r.call(Request{}, base.ErrUnknown, 1)
		if r.admitted.Load() != 0 {
			t.Error("the admission was left twice")
		}
	})
}

// A handler's call gives up soon after a handover has begun to wait for that handler.
func TestCall_FromDrainingHandler(t *testing.T) {
	runRig(t, succeed, func(t *testing.T, r *rig) {
		r.draining.Store(true)
		time.AfterFunc(time.Second, r.lose)
		began := time.Now()
		_, err := r.services[0].Shards.Call(InForward(t.Context(), r.lost.Done()), Request{Method: "m"})
		if took := time.Since(began); !errors.Is(err, ErrDraining) || took.Truncate(time.Second) != time.Second {
			t.Errorf("got %v after %v, want ErrDraining after about 1 s", err, took)
		}
	})
}
