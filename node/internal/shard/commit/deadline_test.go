package commit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/hold"
	"github.com/oarlock/oarlock/node/internal/env"
)

// A wait on the shared timer ends with its call, hold or ownership. A call with an earlier deadline
// does not use the shared timer.
func TestSharedTimer_Await(t *testing.T) {
	const moment = sharedTimerPeriod / 10
	for _, c := range []struct {
		what          string // happens after a moment
		timeout, want time.Duration
	}{
		{"Answer", time.Hour, moment}, {"CallerLeaves", time.Hour, moment}, {"HoldEnds", time.Hour, moment}, {"OwnershipEnds", time.Hour, moment},
		{"Nothing", time.Hour, sharedTimerPeriod}, {"ShortTimeout", sharedTimerPeriod / 2, 0},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rt := base.NewRuntime(base.Config{RequestTimeout: c.timeout}, &env.Env{}, hclog.NewNullLogger(), nil)
				owning, lose := context.WithCancel(t.Context())
				caller, leave := context.WithCancel(t.Context())
				var b sharedTimer
				<-b.currentDeadline(owning).done // an earlier call's
				var h hold.Hold
				h.Init(nil, 1, nil)
				ctx, end, err := callctx.Begin(caller, rt, true)
				if err != nil {
					t.Fatal(err)
				}
				defer end()
				q := NewOp(nil)
				happens := map[string]func(){
					"Answer": func() { q.done <- Outcome{Err: ErrMaybe} }, "CallerLeaves": leave, "HoldEnds": func() { h.End(base.ErrLost) }, "OwnershipEnds": lose,
				}
				if f := happens[c.what]; f != nil {
					time.AfterFunc(moment, f)
				}
				began := time.Now()
				r, ok := b.await(callctx.During(ctx, &h), owning, q)
				if answered := c.what == "Answer"; ok != answered || (r.Err != nil) != answered || time.Since(began) != c.want {
					t.Errorf("got %v, %v after %v, want %v after %v", r, ok, time.Since(began), answered, c.want)
				}
			})
		})
	}
}
