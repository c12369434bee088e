package node

import (
	"context"
	"sync"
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

// Who waits in company is answered with its entry, and waits no longer than alone, whatever ends and whoever looks out for that. Who has another context is not of it.
func TestBriefWait_Company(t *testing.T) {
	const moment, callers = briefTime / 10, 3
	for _, c := range []struct {
		what string // happens after a moment
		want [callers]time.Duration
	}{
		{"Answer", [callers]time.Duration{moment, moment, moment}},
		{"LookoutAnswered", [callers]time.Duration{moment, briefTime, briefTime}},
		{"CallersLeave", [callers]time.Duration{moment, moment, briefTime}},
		{"StrangerLeaves", [callers]time.Duration{briefTime, briefTime, moment}},
		{"HoldEnds", [callers]time.Duration{moment, moment, moment}},
		{"OwnershipEnds", [callers]time.Duration{moment, moment, moment}},
		{"Nothing", [callers]time.Duration{briefTime, briefTime, briefTime}},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := onlyCalls()
				n.c.RequestTimeout = time.Hour
				owning, lose := context.WithCancel(t.Context())
				shared, leave := context.WithCancel(t.Context())
				stranger, strangerLeaves := context.WithCancel(t.Context())
				var b briefWait
				b.taken(companyFrom)()
				var h hold
				h.init(nil, 1, nil)
				var ops []queuedOp
				var got [callers]time.Duration
				var waiting sync.WaitGroup
				began := time.Now()
				for i, caller := range []context.Context{shared, shared, stranger} {
					q := newQueued(nil)
					ops = append(ops, q)
					waiting.Go(func() { // stops within briefTime
						ctx, end := mustBegin(caller, t, n)
						defer end()
						_, ok := b.await(h.during(ctx), owning, q)
						if got[i] = time.Since(began); ok != (c.what == "Answer" || c.what == "LookoutAnswered" && i == 0) {
							t.Errorf("caller %d: got answered %v", i, ok)
						}
					})
					synctest.Wait()
				}
				if b.companies[1].Load() == nil {
					t.Error("there is no company: this test shows nothing")
				}
				commit := func(n int) {
					defer b.taken(n)()
					answer(ops[:n], func(int) opOutcome { return opOutcome{} })
				}
				time.Sleep(moment)
				map[string]func(){
					"Answer": func() { commit(callers) }, "LookoutAnswered": func() { commit(1) }, "CallersLeave": leave, "StrangerLeaves": strangerLeaves,
					"HoldEnds": func() { h.end(ErrLost) }, "OwnershipEnds": lose, "Nothing": func() {},
				}[c.what]()
				if waiting.Wait(); got != c.want {
					t.Errorf("got waits of %v, want %v", got, c.want)
				}
			})
		})
	}
}

// An operation that is in an entry already, or was refused, does not wait for the next entry's company, nor has that wait for it.
func TestBriefWait_TooLateForCompany(t *testing.T) {
	for _, lookout := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := onlyCalls()
			n.c.RequestTimeout = time.Hour
			ctx, end := mustBegin(t.Context(), t, n)
			defer end()
			var b briefWait
			b.taken(companyFrom)()
			if lookout {
				go b.await(ctx, t.Context(), newQueued(nil)) // stops with the test
				synctest.Wait()
			}
			taken, refused := newQueued(nil), newQueued(nil)
			taken.state.Store(opTaken)
			time.AfterFunc(time.Millisecond, func() { taken.done <- opOutcome{} })
			refused.done <- opOutcome{}
			began := time.Now()
			for _, q := range []queuedOp{refused, taken} {
				if _, ok := b.await(ctx, t.Context(), q); !ok || time.Since(began) > time.Millisecond {
					t.Errorf("with a lookout %v: got answered %v after %v", lookout, ok, time.Since(began))
				}
			}
		})
	}
}
