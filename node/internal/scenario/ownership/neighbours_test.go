//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// For a minute, one tenant gets twice what its own handler can serve. The other keys lose nothing.
func TestNeighbours_HotKey(t *testing.T) {
	for name, open := range map[string]func(*traffic) keyedService{"Routed": (*traffic).routed, "Calls": (*traffic).method} {
		t.Run(name, func(t *testing.T) {
			withTraffic(t, func(_ *testing.T, tr *traffic) {
				var others, tenant flow
				serve := open(tr)
				tr.callers.Go(func() { tr.steady(&others, 5, time.Minute, time.Second, serve.takes(2*time.Millisecond)) })
				tr.steady(&tenant, 200, time.Minute, 10*time.Second, serve.forTenant(10*time.Millisecond))
				tr.wantNoFailures(&others)
			})
		})
	}
}

// The routed requests of a batch for one key may run for far longer than they may wait for admission.
func TestNeighbours_RoutedBatch(t *testing.T) {
	withTraffic(t, func(_ *testing.T, tr *traffic) {
		var batch flow
		tr.steady(&batch, 500, 5*time.Second, time.Minute, tr.routed().forTenant(10*time.Millisecond))
		tr.wantNoFailures(&batch)
	})
}

// Once a second, a batch of puts is cancelled, as an errgroup does at its first error. No other put fails.
func TestNeighbours_CancelledBatches(t *testing.T) {
	for name, c := range map[string]struct {
		calls                 int
		syncs, after, timeout time.Duration
	}{
		"Running": {1000, 50 * time.Millisecond, 65 * time.Millisecond, 500 * time.Millisecond},
		"Queued":  {4000, 80 * time.Millisecond, 300 * time.Millisecond, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withTraffic(t, func(t *testing.T, tr *traffic) {
				var others flow
				put := tr.puts(10)
				tr.slow(c.syncs, 0)
				tr.callers.Go(func() { tr.steady(&others, 1000, 5*time.Second, c.timeout, put) })
				for range 4 {
					time.Sleep(time.Second + c.syncs/4 - c.after)
					ctx, cancel := context.WithCancel(t.Context())
					for k := range c.calls {
						tr.callers.Go(func() { _ = put(ctx, k) }) // stops with ctx
					}
					time.Sleep(c.after)
					cancel()
				}
				tr.wantNoFailures(&others)
			})
		})
	}
}

// hedged starts a request three times, 10 ms apart. The first answer cancels the other two.
func hedged(r request) request {
	const copies = 3
	return func(ctx context.Context, k int) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results := make(chan error, copies)
		for i := range copies {
			time.AfterFunc(time.Duration(i)*10*time.Millisecond, func() { results <- r(ctx, k*copies+i) })
		}
		var all error
		for range copies {
			err := <-results
			if err == nil {
				return nil
			}
			all = errors.Join(all, err)
		}
		return all
	}
}

// Two of three calls or reads are cancelled, although no load can slow them down. That is no overload.
func TestNeighbours_Hedges(t *testing.T) {
	for name, open := range map[string]func(*traffic) request{
		"Calls": func(tr *traffic) request {
			serve := tr.method()
			return func(ctx context.Context, k int) error {
				return serve.takes(time.Duration(100+rand.N(20))*time.Millisecond)(ctx, k)
			}
		},
		"Reads": func(tr *traffic) request {
			harness.WantErr(tr.t, "put", tr.puts(10)(tr.t.Context(), 0), nil)
			tr.slow(0, 100*time.Millisecond)
			return func(ctx context.Context, _ int) error {
				_, err := tr.Node(0).ShardAt(1).Get(ctx, "0")
				return err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTraffic(t, func(_ *testing.T, tr *traffic) {
				var hedges, plain flow
				r := open(tr)
				tr.callers.Go(func() { tr.steady(&plain, 20, 4*time.Second, time.Second, r) })
				tr.steady(&hedges, 400, 4*time.Second, time.Second, hedged(r))
				tr.wantNoFailures(&hedges, &plain)
			})
		})
	}
}

// Cancellations do count in an overload, because HTTP clients show their timeouts in no other way.
func TestDeadlines_OverloadByCallersThatCancel(t *testing.T) {
	withTraffic(t, func(t *testing.T, tr *traffic) {
		const capacity, seconds = 170, 4 // An entry has 17 such values.
		var puts flow
		var served atomic.Int64
		put := tr.puts(60 << 10)
		tr.slow(100*time.Millisecond, 0)
		cancelled := func(ctx context.Context, k int) error {
			hidden, cancel := context.WithCancel(context.WithoutCancel(ctx))
			defer cancel()
			defer context.AfterFunc(ctx, cancel)()
			err := put(hidden, k)
			if err == nil {
				served.Add(1)
			}
			return err
		}
		tr.steady(&puts, 2*capacity, seconds*time.Second, time.Second, cancelled)
		served.Store(0)
		tr.steady(&puts, 2*capacity, seconds*time.Second, time.Second, cancelled)
		percent := 100 * served.Load() / (capacity * seconds)
		tr.callers.Wait()
		t.Logf("the goodput was %d%%", percent)
		if percent < 60 {
			t.Error("want a goodput of 60%")
		}
	})
}

// A batch from a node that is not the owner fits into its deadline, but not into one attempt.
func TestDeadlines_BatchOfWrites(t *testing.T) {
	for name, c := range map[string]struct {
		calls, size    int
		syncs, timeout time.Duration
	}{
		"Small": {30_000, 0, 150 * time.Millisecond, 6 * time.Second},      // The shard needs 4.6 s.
		"Large": {3000, 12 << 10, 150 * time.Millisecond, 7 * time.Second}, // The shard needs 5.3 s.
	} {
		t.Run(name, func(t *testing.T) {
			withTraffic(t, func(t *testing.T, tr *traffic) {
				var batch flow
				put := tr.puts(c.size)
				tr.slow(c.syncs, 0)
				harness.WantErr(t, "the first put", put(t.Context(), 0), nil)
				began := time.Now()
				for range c.calls {
					tr.start(&batch, c.timeout, put)
				}
				tr.wantNoFailures(&batch)
				t.Logf("the batch took %v", time.Since(began))
			})
		})
	}
}
