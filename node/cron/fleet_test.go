package cron_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	name = "billing/nightly"
	day  = 24 * time.Hour
)

// A fleet is a cluster whose nodes run one schedule. Each node's wall clock can be set apart from
// virtual time. When the test ends, the fleet checks the guarantees against all attempts.
type fleet struct {
	*nodetest.Cluster
	t        *testing.T
	schedule cron.Schedule
	options  cron.Options
	poll     time.Duration // zero: the default
	work     func(ctx context.Context, i int, job cron.Job) error

	jump atomic.Int64    // added to every wall clock
	skew [3]atomic.Int64 // added to one wall clock
	runs sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	begun     []cron.Job
	completed []cron.Job
	errs      []error
}

func withFleet(t *testing.T, s cron.Schedule, test func(*testing.T, *fleet)) {
	t.Helper()
	withShards(t, 1, s, test)
}

func withShards(t *testing.T, shards int, s cron.Schedule, test func(*testing.T, *fleet)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{t: t, schedule: s}
		f.work = func(context.Context, int, cron.Job) error { return nil }
		f.Cluster = nodetest.New(t, 3, &nodetest.Options{Shards: shards, Env: func(i int, e *env.Env) {
			e.Wall = func() time.Time { return f.wall(i) }
		}})
		t.Cleanup(f.check)
		f.AwaitSettled()
		test(t, f)
	})
}

// now is the true time.
func (f *fleet) now() time.Time { return time.Now().UTC().Add(time.Duration(f.jump.Load())) }

func (f *fleet) wall(i int) time.Time { return f.now().Add(time.Duration(f.skew[i].Load())) }

// jumpTo sets all wall clocks forward.
func (f *fleet) jumpTo(t time.Time) { f.jump.Add(int64(max(t.Sub(f.now()), 0))) }

// start calls Run on the given nodes. The returned function ends those calls.
func (f *fleet) start(nodes ...int) context.CancelFunc {
	ctx, cancel := context.WithCancel(f.t.Context())
	for _, i := range nodes {
		n, schedule := f.Node(i), f.schedule
		o := cron.WithClock(f.options, func() time.Time { return f.wall(i) }, f.poll)
		o.Logger = slog.New(slog.DiscardHandler)
		o.AfterAttempt = func(job cron.Job, err error) {
			f.mu.Lock()
			defer f.mu.Unlock()
			if err != nil {
				f.errs = append(f.errs, err)
			} else {
				f.completed = append(f.completed, job)
			}
		}
		f.runs.Go(func() {
			err := cron.Run(ctx, n, name, schedule, o, func(ctx context.Context, job cron.Job) error {
				f.mu.Lock()
				f.begun = append(f.begun, job)
				f.mu.Unlock()
				return f.work(ctx, i, job)
			})
			if !errors.Is(err, context.Canceled) && !errors.Is(err, node.ErrClosed) {
				f.t.Errorf("Run on node %d: got %v, want cancellation or ErrClosed", i, err)
			}
		})
	}
	return cancel
}

// startAll calls Run on every node and waits until all take part.
func (f *fleet) startAll() context.CancelFunc {
	f.t.Helper()
	stop := f.start(0, 1, 2)
	f.awaitStatus("three callers", func(s cron.Status) bool { return s.Nodes == 3 })
	return stop
}

func (f *fleet) awaitStatus(what string, ok func(cron.Status) bool) (status cron.Status) {
	f.t.Helper()
	f.Await(what, func() bool {
		time.Sleep(50 * time.Millisecond)
		var err error
		status, err = cron.Get(f.t.Context(), f.Nodes()[0], name)
		return err == nil && ok(status)
	})
	return status
}

func (f *fleet) status() cron.Status {
	f.t.Helper()
	return f.awaitStatus("a status", func(cron.Status) bool { return true })
}

// awaitCompleted waits until at least n completions were reported, and returns them.
func (f *fleet) awaitCompleted(n int) (completed []cron.Job) {
	f.t.Helper()
	f.Await("completions", func() bool {
		_, completed, _ = f.log()
		return len(completed) >= n
	})
	return completed
}

func (f *fleet) log() (begun, completed []cron.Job, errs []error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clip(f.begun), slices.Clip(f.completed), slices.Clip(f.errs)
}

func (f *fleet) wantBegun(n int) {
	f.t.Helper()
	if begun, _, _ := f.log(); len(begun) != n {
		f.t.Fatalf("got %d attempts, want %d: %v", len(begun), n, begun)
	}
}

// check verifies that attempts begin in order under rising tokens, and that only the last attempt
// of a due time completes.
func (f *fleet) check() {
	f.runs.Wait()
	last := map[int64]node.Token{}
	for i, job := range f.begun {
		last[job.Due.UnixNano()] = job.Token
		if i > 0 && (job.Token <= f.begun[i-1].Token || job.Due.Before(f.begun[i-1].Due)) {
			f.t.Errorf("attempt %+v follows %+v", job, f.begun[i-1])
		}
	}
	for _, job := range f.completed {
		if want := last[job.Due.UnixNano()]; job.Token != want {
			f.t.Errorf("%v completed under token %d, but its last attempt has %d", job.Due, job.Token, want)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
