package task_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// Only another value restarts a task, and only after the old run has returned. A request that follows
// a change sees that change.
func TestRun_Changes(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		causes := make(chan error, 10)
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			derived := k.Context(context.Background())
			time.Sleep(time.Second)
			echo(ctx, k)
			time.Sleep(time.Second)
			causes <- context.Cause(derived)
			if err := k.Check(); err != nil {
				t.Errorf("Check during a planned stop: %v", err)
			}
			return nil
		}
		f.startAll()
		f.wantStatus(1, "a", http.StatusNotFound)
		f.put("a", "one")
		f.wantAnswer(1, "a", "", "one")
		first := f.running("a")
		f.put("a", "one")
		f.wantAnswer(2, "a", "", "one")
		if got := f.starts("a"); got != 1 {
			t.Errorf("got %d runs after an equal value, want 1", got)
		}
		f.put("a", "two")
		f.wantAnswer(2, "a", "", "two")
		harness.WantErr(t, "the cause after a change", <-causes, task.ErrChanged)
		harness.WantErr(t, "Check of the old run", first.Check(), node.ErrNotHeld)

		must(t, f.at(1).set.Delete(t.Context(), "a"))
		f.wantStatus(0, "a", http.StatusNotFound)
		harness.WantErr(t, "the cause after a deletion", <-causes, task.ErrDeleted)
	})
}

// Every kind of failure is retried with a backoff, and disturbs no other key.
func TestRun_Failures(t *testing.T) {
	inBothPlacements(t, func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			switch k.Value {
			case "error":
				return errors.New("broken")
			case "panic":
				panic("broken")
			case "exit":
				runtime.Goexit()
			case "done":
				return nil
			}
			return echo(ctx, k)
		}
		f.startAll()
		healthy := f.fill(6)
		failing := []string{"error", "panic", "exit"}
		for _, key := range append(failing, "done") {
			f.put(key, key)
		}
		numbers, err := task.Open[int](t.Context(), f.Node(0), "tenants", nil)
		must(t, err)
		must(t, numbers.Put(t.Context(), "number", 1))

		f.wantStatus(1, "done", http.StatusServiceUnavailable)
		f.wantStatus(1, "number", http.StatusServiceUnavailable) // This takes RequestTimeout.
		for _, key := range failing {
			if got := f.starts(key); got < 7 || got > 8 {
				t.Errorf("%s: got %d runs in 10 s, want 7 or 8", key, got)
			}
			began := time.Now()
			f.put(key, "v")
			f.wantAnswer(2, key, "", "v")
			if took := time.Since(began); took > time.Second {
				t.Errorf("%s: a new value waited %v for the backoff", key, took)
			}
		}
		for _, key := range append(healthy, "done") {
			if got := f.starts(key); got != 1 {
				t.Errorf("%s: got %d runs, want 1", key, got)
			}
		}
	})
}

// A doubled pool runs each key once.
func TestRun_Doubling(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		f.startAll()
		keys := f.fill(12)
		defer f.load(keys)()
		must(t, f.at(0).pool.Resize(t.Context(), 12))
		for _, key := range keys {
			f.Await("a restart of "+key, func() bool { return f.starts(key) > 1 })
		}
		time.Sleep(time.Second)
	})
}

// Ownerships and partitions that other work keeps are older than a change of placement. Tokens still
// rise, and runs do not overlap.
func TestRun_ChangeUnderOldHolds(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			<-ctx.Done()
			if k.Key == "key-0" && t.Context().Err() == nil {
				time.Sleep(2 * time.Second)
			}
			return nil
		}
		f.startAll()
		for i := range f.Len() {
			go f.at(i).pool.Serve(t.Context(), func(context.Context, *pool.Partition) error { return nil }) // Stops with the test.
		}
		keys := f.fill(12)
		for _, definition := range []string{`{}`, `{"pool":"workers"}`, `{}`, `{"per_key":true}`, `{}`} {
			harness.MustPut(t, f.Node(0).Shard(keyspace.TaskSets), keyspace.TaskSets+"tenants", definition)
			for _, key := range keys {
				f.Await("the next placement of "+key, func() bool {
					r := f.running(key)
					return r != nil && inPool(r.Task) == (definition != `{}`)
				})
			}
		}
	})
}

// A task that ignores its context blocks its key. Health names the key until the task returns.
func TestRun_DoesNotReturn(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		blocked, release := context.WithCancel(t.Context())
		defer release()
		f.work = func(context.Context, *task.Task[string]) error {
			<-blocked.Done()
			return nil
		}
		f.startAll()
		f.put("stubborn", "v")
		holder := f.Node(f.awaitRun("stubborn").node)
		f.put("stubborn", "next")
		reported := func() bool { return strings.Contains(fmt.Sprint(holder.Health(t.Context())), "stubborn") }
		time.Sleep(holder.DrainTimeout() + time.Second)
		if !reported() || f.starts("stubborn") != 1 {
			t.Errorf("got %d starts and reported %v, want one start and a report", f.starts("stubborn"), reported())
		}
		release()
		f.Await("the next run, without a report", func() bool { return f.starts("stubborn") == 2 && !reported() })
	})
}

// A release that takes a set out of a pool can still use that pool for other work.
func TestRun_PoolOpenedLater(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		f.start(0)
		f.fill(1)
		f.pool = ""
		f.start(1)
		time.Sleep(time.Second)
		p, err := pool.Open(t.Context(), f.Node(1), "workers", 6)
		must(t, err)
		err = p.Serve(harness.Within(t, time.Second), func(context.Context, *pool.Partition) error { return nil })
		harness.WantErr(t, "other work in the pool", err, context.DeadlineExceeded)
	})
}
