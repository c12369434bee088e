package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A brief wait never outlasts its call, the hold of that, or the ownership, and waits for none that has less time than the shared alarm.
func TestBriefWait_Await(t *testing.T) {
	const moment = briefTime / 10
	for _, c := range []struct {
		what          string // happens after a moment
		timeout, want time.Duration
	}{
		{"Answer", time.Hour, moment}, {"CallerLeaves", time.Hour, moment}, {"HoldEnds", time.Hour, moment}, {"OwnershipEnds", time.Hour, moment},
		{"Nothing", time.Hour, briefTime}, {"ShortTimeout", briefTime / 2, 0},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := onlyCalls()
				n.c.RequestTimeout = c.timeout
				owning, lose := context.WithCancel(t.Context())
				caller, leave := context.WithCancel(t.Context())
				var b briefWait
				<-b.alarm(owning).done // an earlier call's
				var h hold
				h.init(nil, 1, nil)
				ctx, end := mustBegin(caller, t, n)
				defer end()
				q := newQueued(nil)
				happens := map[string]func(){
					"Answer": func() { q.done <- opOutcome{err: errMaybe} }, "CallerLeaves": leave, "HoldEnds": func() { h.end(ErrLost) }, "OwnershipEnds": lose,
				}
				if f := happens[c.what]; f != nil {
					time.AfterFunc(moment, f)
				}
				began := time.Now()
				r, ok := b.await(h.during(ctx), owning, q)
				if answered := c.what == "Answer"; ok != answered || (r.err != nil) != answered || time.Since(began) != c.want {
					t.Errorf("got %v, %v after %v, want %v after %v", r, ok, time.Since(began), answered, c.want)
				}
			})
		})
	}
}
