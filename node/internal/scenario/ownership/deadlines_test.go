//go:build integration

package ownership_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

func withTraffic(t *testing.T, f func(*testing.T, *traffic)) {
	harness.InBubble(t, func(t *testing.T) { f(t, newTraffic(t)) })
}

// Slower disks refuse no call that still has enough time.
func TestDeadlines_SlowerDisks(t *testing.T) {
	withTraffic(t, func(_ *testing.T, tr *traffic) {
		var puts flow
		for _, syncs := range []time.Duration{time.Millisecond, 100 * time.Millisecond, 100 * time.Millisecond} {
			tr.slow(syncs, 0)
			tr.steady(&puts, 1500, time.Second, time.Second, tr.puts(100))
		}
		tr.wantNoFailures(&puts)
	})
}

// A patient batch that queues up at one key's mutex holds up no other key.
func TestDeadlines_BatchOfOneKey(t *testing.T) {
	withTraffic(t, func(_ *testing.T, tr *traffic) {
		var others, batch flow
		serve := tr.method()
		tr.callers.Go(func() { tr.steady(&others, 5, 6*time.Second, time.Second, serve.takes(2*time.Millisecond)) })
		time.Sleep(time.Second)
		tr.steady(&batch, 600, time.Second, time.Minute, serve.forTenant(10*time.Millisecond))
		tr.wantNoFailures(&others, &batch)
	})
}

// Handlers that only wait all run at once, also beside fast calls.
func TestDeadlines_FanOut(t *testing.T) {
	withTraffic(t, func(_ *testing.T, tr *traffic) {
		const timeout = 500 * time.Millisecond
		var usual, fanOut flow
		serve := tr.method()
		tr.callers.Go(func() { tr.steady(&usual, 500, 2*time.Second, timeout, serve.takes(time.Millisecond)) })
		time.Sleep(time.Second)
		for range 2000 {
			tr.start(&fanOut, timeout, serve.takes(60*time.Millisecond))
		}
		tr.wantNoFailures(&usual, &fanOut)
	})
}

// Impatient waiters time out, which keeps the queue of a lock short enough for the patient waiters.
func TestDeadlines_PatientWaiters(t *testing.T) {
	withTraffic(t, func(_ *testing.T, tr *traffic) {
		var impatient, patient flow
		hold := func(ctx context.Context, _ int) error {
			l, err := tr.Node(0).ShardAt(1).Lock(ctx, "l", nil)
			if err != nil {
				return err
			}
			time.Sleep(500 * time.Millisecond)
			return l.Unlock(context.WithoutCancel(ctx))
		}
		tr.callers.Go(func() { tr.steady(&impatient, 8, 25*time.Second, 5*time.Second, hold) })
		tr.steady(&patient, 1, 25*time.Second, 9*time.Second, hold)
		tr.wantNoFailures(&patient)
	})
}

// At twice the capacity of slow disks, most of that capacity serves requests that succeed. The second of two
// writes under one deadline has less time, and still gets its turn.
func TestDeadlines_OverloadedDisks(t *testing.T) {
	const capacity, seconds = 170, 6 // An entry has 17 such values.
	for writes, wantPercent := range map[int]int64{1: 70, 2: 35} {
		t.Run(fmt.Sprint(writes, "Writes"), func(t *testing.T) {
			withTraffic(t, func(t *testing.T, tr *traffic) {
				var requests flow
				put := tr.puts(60 << 10)
				tr.slow(100*time.Millisecond, 0)
				tr.steady(&requests, float64(2*capacity/writes), seconds*time.Second, time.Second, func(ctx context.Context, k int) (err error) {
					for i := 0; i < writes && err == nil; i++ {
						err = put(ctx, k)
					}
					return err
				})
				tr.callers.Wait()
				calls, unknown := requests.calls.Load(), requests.unknown.Load()
				percent := 100 * (calls - requests.failed.Load()) / int64(capacity*seconds/writes)
				t.Logf("the goodput was %d%%, and %d of %d outcomes are unknown", percent, unknown, calls)
				if percent < wantPercent || writes == 1 && unknown > calls/10 {
					t.Errorf("want a goodput of %d%% and few unknown outcomes", wantPercent)
				}
			})
		})
	}
}

// A stretch is a part of a load during which nothing changes.
type stretch struct {
	syncs, roundTrip, handler, timeout time.Duration
	size                               int
	rate                               float64
}

// loadKinds returns the kinds of call. Each function prepares a cluster, and returns the request for a stretch.
func loadKinds() []func(*traffic) func(stretch) request {
	keyed := func(open func(*traffic) keyedService) func(*traffic) func(stretch) request {
		return func(tr *traffic) func(stretch) request {
			serve := open(tr)
			return func(s stretch) request { return serve.takes(s.handler) }
		}
	}
	plain := func(f func(context.Context, *traffic, int) error) func(*traffic) func(stretch) request {
		return func(tr *traffic) func(stretch) request {
			harness.MustPut(tr.t, tr.Node(0).ShardAt(1), "k", "v")
			return func(stretch) request { return func(ctx context.Context, k int) error { return f(ctx, tr, k) } }
		}
	}
	return []func(*traffic) func(stretch) request{
		func(tr *traffic) func(stretch) request { return func(s stretch) request { return tr.puts(s.size) } },
		plain(func(ctx context.Context, tr *traffic, _ int) error {
			_, err := tr.Node(0).ShardAt(1).Get(ctx, "k")
			return err
		}),
		plain(func(ctx context.Context, tr *traffic, k int) error {
			return lockAmong(1<<30)(ctx, tr.Node(k%3).ShardAt(1), k)
		}),
		plain(func(ctx context.Context, tr *traffic, k int) error {
			permit, err := tr.Node(0).ShardAt(1).Semaphore(ctx, strconv.Itoa(k%2), 5000, nil)
			if err != nil {
				return err
			}
			return permit.Release(context.WithoutCancel(ctx))
		}),
		keyed((*traffic).method), keyed((*traffic).routed), keyed((*traffic).entities),
	}
}

// drawStretches returns three stretches of one second. Each has half of the settings of the one before.
func drawStretches(seed uint64) (stretches []stretch) {
	r := rand.New(rand.NewPCG(seed, 3))
	pick := func(old time.Duration, milliseconds ...time.Duration) time.Duration {
		if old > 0 && r.IntN(2) == 0 {
			return old
		}
		return milliseconds[r.IntN(len(milliseconds))] * time.Millisecond
	}
	var s stretch
	for range 3 {
		s.syncs, s.roundTrip, s.handler = pick(s.syncs, 1, 10, 50, 120), pick(s.roundTrip, 2, 20, 100), pick(s.handler, 1, 60, 300)
		s.size = []int{100, 4 << 10, 16 << 10, 60 << 10}[r.IntN(4)]
		s.rate = []float64{100, 700, 1500}[r.IntN(3)]
		stretches = append(stretches, s)
	}
	// A call may meet the longest delays of any stretch.
	var longest time.Duration
	for _, s := range stretches {
		longest = max(longest, 2*s.syncs+3*s.roundTrip+s.handler)
	}
	for i := range stretches {
		stretches[i].timeout = longest * time.Duration(5+r.IntN(12)) / 4
	}
	return stretches
}

// runStretches returns the number of calls and of failures.
func runStretches(t *testing.T, seed uint64, admits bool) (calls, failed int64) {
	synctest.Test(t, func(t *testing.T) {
		var f flow
		tr, kinds := newTraffic(t), loadKinds()
		kind := seed % uint64(len(kinds))
		requestFor := kinds[kind](tr)
		for _, s := range drawStretches(seed) {
			if isPut := kind == 0; isPut { // Half of an entry's MiB fits.
				s.rate = min(s.rate, float64(1<<19/s.size)/(s.syncs+2*s.roundTrip).Seconds())
			}
			r := requestFor(s)
			tr.slow(s.syncs, s.roundTrip)
			tr.steady(&f, s.rate, time.Second, s.timeout, func(ctx context.Context, k int) error {
				if !admits {
					ctx = base.InBackground(ctx)
				}
				return r(ctx, k)
			})
		}
		tr.callers.Wait()
		calls, failed = f.calls.Load(), f.failed.Load()
	})
	return calls, failed
}

// A load that meets its deadlines without admission loses at most 0.5% of its calls with admission. The seed
// chooses the kind of call, and sizes, rates, deadlines and delays that change during the run.
func TestDeadlines_LoadsThatFit(t *testing.T) {
	for _, seed := range harness.Seeds(len(loadKinds()), 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			calls, failed := runStretches(t, seed, true)
			t.Logf("%d of %d calls failed", failed, calls)
			if failed*200 <= calls {
				return
			}
			_, without := runStretches(t, seed, false)
			t.Logf("%d calls failed without admission in %+v", without, drawStretches(seed))
			if without == 0 {
				t.Error("want at most 0.5% failures")
			}
		})
	}
}
