//go:build integration

package call_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/nodetest"
)

func TestCall_RollingRestartFailsNone(t *testing.T) {
	withTargets(t, func(t *testing.T, r *rig) {
		var runs, calls atomic.Int64
		m := call.Method[string, int]{Name: "m"}
		handle(r, m, func(ctx context.Context, _ int, _, _ string) (int, error) {
			runs.Add(1)
			time.Sleep(100 * time.Millisecond)
			return 0, errors.Join(ctx.Err(), r.hold(ctx).Check())
		})
		var stop atomic.Bool
		var callers sync.WaitGroup
		for k := range 12 {
			callers.Go(func() {
				for ; !stop.Load(); calls.Add(1) {
					if _, err := m.Call(t.Context(), r.targets[client], fmt.Sprint(k), ""); err != nil {
						t.Error(err)
					}
				}
			})
		}
		for i := range servers {
			r.Delay(i, client, 10*time.Millisecond, 5*time.Millisecond)
			time.Sleep(2 * time.Second)
			r.Shutdown(i)
			r.Restart(i)
			r.connect(i)
			r.AwaitReady()
		}
		stop.Store(true)
		callers.Wait()
		if runs.Load() != calls.Load() || calls.Load() < 100 {
			t.Errorf("%d calls ran %d times", calls.Load(), runs.Load())
		}
	})
}

func TestShutdown_WaitsForSentCalls(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		m := call.Method[string, int]{Name: "m"}
		handle(r, m, func(context.Context, int, string, string) (int, error) {
			time.Sleep(4 * time.Second)
			return 0, nil
		})
		sent := start(t.Context(), m, r.targets[client], "k", "")
		waiting := start(t.Context(), missing, r.targets[client], "k", "")
		time.Sleep(time.Second)
		r.Shutdown(client)
		expect(t, <-sent, done, nil)
		expect(t, <-waiting, notDone, node.ErrClosed)
	})
}

// Only an idempotent call runs again when its owner stops. Close does not wait for the handlers.
func TestCall_OwnerStops(t *testing.T) {
	withTargets(t, func(t *testing.T, r *rig) {
		once, again := call.Method[string, int]{Name: "once"}, call.Method[string, int]{Name: "again", Idempotent: true}
		owner, runs := r.holder("k"), map[string]*atomic.Int64{"once": {}, "again": {}}
		fn := func(_ context.Context, i int, _, name string) (int, error) {
			runs[name].Add(1)
			if i == owner {
				<-t.Context().Done()
			}
			return 0, nil
		}
		handle(r, once, fn)
		handle(r, again, fn)
		ctx := within(t, time.Minute)
		first, second := start(ctx, once, r.targets[client], "k", "once"), start(ctx, again, r.targets[client], "k", "again")
		hurried := start(within(t, 1100*time.Millisecond), again, r.targets[client], "k", "again")
		time.Sleep(time.Second)
		r.Close(owner)
		expect(t, <-first, unknown)
		expect(t, <-second, done, nil)
		expect(t, <-hurried, unknown)
		if a, b := runs["once"].Load(), runs["again"].Load(); a != 1 || b != 3 {
			t.Errorf("got %d and %d runs, want 1 and 3", a, b)
		}
	})
}

// A call that begins after its owner went silent is not sent there, and so reaches the next owner.
func TestCall_SilentOwner(t *testing.T) {
	withTargets(t, func(t *testing.T, r *rig) {
		owner := r.holder("k")
		r.Pause(owner)
		defer r.Resume(owner)
		time.Sleep(300 * time.Millisecond)
		began := time.Now()
		next, err := where.Call(within(t, time.Minute), r.targets[client], "k", "")
		if took := time.Since(began); err != nil || next == owner || !r.pooled && took > 2*time.Second {
			t.Errorf("node %d is frozen: got node %d and %v after %v", owner, next, err, took)
		}
	})
}

func TestCall_MissingMethod(t *testing.T) {
	withTargets(t, func(t *testing.T, r *rig) {
		m, owner := call.Method[string, int]{Name: "m"}, r.holder("k")
		r.Delay(owner, client, 40*time.Millisecond, 0) // Many deadlines fall into an attempt.
		for i := range 10 {
			for _, from := range []int{owner, client} {
				ctx := within(t, 500*time.Millisecond+time.Duration(i)*23*time.Millisecond)
				expect(t, <-start(ctx, m, r.targets[from], "k", ""), notDone, call.ErrNoHandler, node.ErrNoQuorum, context.DeadlineExceeded)
			}
		}
		early := start(t.Context(), m, r.targets[client], "k", "")
		time.Sleep(time.Second)
		remove, err := m.Handle(r.targets[owner], func(context.Context, string, string) (int, error) { return 0, nil })
		if err != nil {
			t.Fatal(err)
		}
		expect(t, <-early, done, nil)
		remove()
		remove()
		expect(t, <-start(within(t, time.Second), m, r.targets[client], "k", ""), notDone, call.ErrNoHandler)
	})
}

func TestHandle_AttractsShards(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 1})
		c.AwaitSettled()
		i := (c.Owner(1) + 1) % 3
		if _, err := where.Handle(c.Node(i), func(context.Context, string, string) (int, error) { return i, nil }); err != nil {
			t.Fatal(err)
		}
		expect(t, <-start(t.Context(), where, c.Node(c.Owner(1)), "k", ""), done, nil)
	})
}

func TestCall_FromHandlerStallsNoHandover(t *testing.T) {
	withTargets(t, func(t *testing.T, r *rig) {
		m, inner := call.Method[string, int]{Name: "m"}, make(chan error, 4)
		leaving, staying := r.keyOn(0), r.keyOn(1)
		handle(r, m, func(ctx context.Context, i int, _, step string) (int, error) {
			if step == "remote" {
				inner <- <-start(ctx, where, r.targets[i], leaving, "")
				return 0, nil
			}
			<-r.hold(ctx).Done()
			time.Sleep(10 * time.Millisecond)
			inner <- <-start(ctx, where, r.targets[i], leaving, "")
			inner <- <-start(ctx, missing, r.targets[i], staying, "")
			return m.Call(ctx, r.targets[i], staying, "remote")
		})
		outer := start(t.Context(), m, r.targets[client], leaving, "")
		time.Sleep(time.Second)
		if took := r.Shutdown(0); took > 3*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
		expect(t, <-outer, done, nil)
		for range 3 {
			expect(t, <-inner, notDone, call.ErrDraining, node.ErrNoQuorum)
		}
	})
}

// Waiting calls cost no more requests than a few calls would, and all resume with the owner.
func TestCall_LostQuorum(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		r.Kill(1)
		r.Kill(2)
		time.Sleep(2 * time.Second)
		var results []<-chan error
		for k := range 500 {
			results = append(results, start(within(t, time.Minute), where, r.targets[client], fmt.Sprint(k), ""))
		}
		time.Sleep(2 * time.Second)
		before := r.Node(0).Stats().RequestsServed
		time.Sleep(5 * time.Second)
		if got := r.Node(0).Stats().RequestsServed - before; got > 500 {
			t.Errorf("500 waiting calls caused %d requests in 5 s", got)
		}
		r.Restart(1)
		r.connect(1)
		for shard := 1; shard <= 3; shard++ {
			r.AwaitOwner(shard)
		}
		returned := time.Now()
		for _, result := range results {
			expect(t, <-result, done, nil)
		}
		if took := time.Since(returned); took > time.Second {
			t.Errorf("the calls ended %v after the owners had returned", took)
		}
	})
}

// A method whose handlers hang is refused at its limit, and other methods still work.
func TestCall_TooManyRunning(t *testing.T) {
	t.Parallel()
	withRig(t, false, func(t *testing.T, r *rig) {
		m, release, owner := call.Method[string, int]{Name: "m"}, make(chan struct{}), r.holder("k")
		handle(r, m, func(context.Context, int, string, string) (int, error) {
			<-release
			return 0, nil
		})
		for range 10_000 {
			start(t.Context(), m, r.targets[owner], "k", "")
		}
		synctest.Wait()
		expect(t, <-start(t.Context(), m, r.targets[client], "k", ""), notDone, node.ErrOverloaded)
		expect(t, <-start(t.Context(), where, r.targets[client], "k", ""), done, nil)
		close(release)
		synctest.Wait()
		expect(t, <-start(t.Context(), m, r.targets[client], "k", ""), done, nil)
	})
}
