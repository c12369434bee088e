package pool

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
)

// A gauge counts the callbacks of one task.
type gauge struct {
	running, started atomic.Int64
	stop             func()
}

func startTask(t *testing.T, run func(context.Context, func(context.Context, *Partition) error) error) *gauge {
	g, result := &gauge{}, make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		result <- run(ctx, func(ctx context.Context, _ *Partition) error {
			g.started.Add(1)
			g.running.Add(1)
			defer g.running.Add(-1)
			<-ctx.Done()
			return nil
		})
	}()
	g.stop = func() {
		cancel()
		if err := <-result; !errors.Is(err, context.Canceled) || g.running.Load() != 0 {
			t.Errorf("the task ended with %v and %d running callbacks", err, g.running.Load())
		}
	}
	synctest.Wait()
	return g
}

func TestPool_Serve_SharesWorker(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		f.work(0, 8, nil, nil)
		p := f.open(1, 8)
		first := startTask(t, p.Serve)
		f.Await("the first task has half of the pool", func() bool { return first.running.Load() == 4 })
		second := startTask(t, p.Serve)
		first.stop()
		time.Sleep(3 * time.Second)
		if running, started := second.running.Load(), second.started.Load(); running != 4 || started != 4 {
			t.Errorf("the second task runs %d callbacks and started %d, want 4 without a move", running, started)
		}

		own := startTask(t, func(ctx context.Context, fn func(context.Context, *Partition) error) error {
			return p.Own(ctx, &OwnOptions{Max: 1}, fn)
		})
		if got := own.running.Load(); got != 1 {
			t.Errorf("a late Own with Max 1 runs %d callbacks", got)
		}
		f.awaitCounts(8, 7)
		f.Await("both tasks run on the remaining partition", func() bool { return own.running.Load() == 1 && second.running.Load() == 1 })
		own.stop()
		second.stop()
		f.awaitCounts(8, 8)
	})
}

func TestPool_HandlerMakesWorker(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		f.work(0, 8, nil, nil)
		m, p := call.Method[int, int]{Name: "m"}, f.open(1, 8)
		fn := func(context.Context, string, int) (int, error) { return 0, nil }
		handle := func() (remove func()) {
			remove, err := m.Handle(p, fn)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			f.awaitCounts(8, 4)
			return remove
		}
		handle()()
		handle()() // This begins while the previous worker is leaving.
		f.awaitCounts(8, 8)

		handle()
		if _, err := (call.Method[int, int]{Name: "other"}).Handle(f.open(1, 8), fn); !errors.Is(err, node.ErrConflict) {
			t.Errorf("a handler through a second Pool: got %v", err)
		}
		reopened := f.open(1, 8)
		p.Close()
		if _, err := m.Call(t.Context(), p, "k", 0); !errors.Is(err, node.ErrClosed) {
			t.Errorf("a call through a closed Pool: got %v", err)
		}
		p = reopened
		handle()()
		f.awaitCounts(8, 8)
	})
}
