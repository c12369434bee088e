package task_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/task"
)

func wantCause(t *testing.T, r *taskRun, want error) {
	t.Helper()
	<-r.Done()
	harness.WantErr(t, "the cause for "+r.Key, context.Cause(r.Context(context.Background())), want)
}

// A pause outlasts every change but Resume and Delete, including a write of release 0.5.0.
func TestSet_Pause(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		for i := range f.Len() {
			bridge.TasksOf(f.Node(i)).Pause("tenants", "by flag")
		}
		f.startAll()
		ctx, set := t.Context(), f.at(1).set
		f.put("by flag", "v")
		f.wantStatus(0, "by%20flag", http.StatusServiceUnavailable)
		f.put("a", "v")
		first := f.awaitRun("a")
		must(t, set.Pause(ctx, "a"))
		wantCause(t, first, task.ErrPaused)
		record := keyspace.Tasks("tenants") + "a"
		for _, op := range []node.Op{node.DeleteOp(record), node.PutOp(record, []byte(`"from 0.5.0"`), nil)} {
			must(t, errorOf(f.Node(0).Shard("a").Txn(ctx, node.Txn{Then: []node.Op{op}})))
		}
		time.Sleep(100 * time.Millisecond)
		f.put("a", "put")
		must(t, set.Replace(ctx, nil))
		f.wantStatus(0, "a", http.StatusNotFound)
		harness.WantErr(t, "Get", errorOf(set.Get(ctx, "a")), node.ErrNotFound)
		must(t, set.Replace(ctx, map[string]string{"a": "replaced"}))
		must(t, set.Restart(ctx, "a"))
		time.Sleep(time.Second)
		f.wantStatus(0, "a", http.StatusServiceUnavailable)
		paused := 0
		for i := range f.Len() {
			paused += f.stats(i).States[bridge.TaskPaused]
		}
		if starts := f.starts("a") + f.starts("by flag"); starts != 1 || paused != 1 {
			t.Errorf("got %d starts and %d paused keys, want 1 and 1", starts, paused)
		}

		must(t, set.Resume(ctx, "a"))
		f.wantAnswer(0, "a", "", "replaced")
		second := f.running("a")
		must(t, set.Restart(ctx, "a"))
		wantCause(t, second, task.ErrRestarted)
		f.wantAnswer(0, "a", "", "replaced")

		must(t, set.Pause(ctx, "a"))
		must(t, set.Delete(ctx, "a"))
		for _, control := range []func(context.Context, string) error{set.Pause, set.Resume, set.Restart} {
			harness.WantErr(t, "an absent key", control(ctx, "a"), node.ErrNotFound)
			harness.WantErr(t, "an empty key", control(ctx, ""), node.ErrInvalid)
		}
		f.put("a", "new")
		f.wantAnswer(0, "a", "", "new")
	})
}

// A key starts with its first request, and stops only when it is idle.
func TestOnDemand(t *testing.T) {
	inBothPlacements(t, func(t *testing.T, f *fleet) {
		f.opts = task.Options{OnDemand: true, IdleTimeout: 2 * time.Second, MaxOnDemand: 1}
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			if f.starts(k.Key) == 1 {
				return errors.New("the first run fails")
			}
			k.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(time.Duration(r.ContentLength) * time.Second)
				w.Write([]byte(k.Value))
			}))
			<-ctx.Done()
			syncx.Sleep(t.Context(), time.Second)
			return nil
		}
		f.start(0)
		f.open(1)
		f.wantAnswer(1, "room", "", "")
		first := f.running("room")
		f.wantStatus(1, "beyond-the-limit", http.StatusServiceUnavailable)
		f.wantStatus(1, "", http.StatusNotFound)
		f.wantAnswer(1, "room", "long", "")
		answered := time.Now()
		wantCause(t, first, task.ErrIdle)
		if idle := time.Since(answered); idle < 1900*time.Millisecond || idle > 2*time.Second {
			t.Errorf("the task stopped %v after its last request, want 2 s", idle)
		}
		f.wantAnswer(1, "room", "", "") // The idle run has yet to return.
		must(t, f.at(1).set.Pause(t.Context(), "room"))
		f.wantStatus(1, "room", http.StatusServiceUnavailable)
		must(t, f.at(1).set.Resume(t.Context(), "room"))
		f.wantAnswer(1, "room", "", "")
		f.put("room", "stored")
		f.wantAnswer(1, "room", "", "stored")
		f.wantAnswer(1, "within-the-limit", "", "")
		time.Sleep(4 * time.Second)
		if got := f.stats(0).States[bridge.TaskRunning]; got != 1 || f.running("room") == nil {
			t.Errorf("got %d running tasks, want only the stored key", got)
		}
	})
}

// Each way of having started lets another task start.
func TestMaxStarting(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		var starting, calls atomic.Int32
		f.opts.MaxStarting = 2
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			if got := starting.Add(1); got > 2 {
				t.Errorf("%d tasks are starting, want at most 2", got)
			}
			time.Sleep(100 * time.Millisecond)
			starting.Add(-1)
			switch calls.Add(1) % 3 {
			case 0:
				return echo(ctx, k)
			case 1:
				k.Started()
				k.Started()
				<-ctx.Done()
			}
			return nil
		}
		f.start(0)
		for _, key := range strings.Split("abcdefghijkl", "") {
			f.put(key, "v")
		}
		f.Await("all starts", func() bool { return calls.Load() == 12 })
	})
}

// A goroutine's panic fails its run, and the next run waits for the other goroutines. Their late
// errors count.
func TestTask_Go(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		var saved atomic.Bool
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			if f.starts(k.Key) > 1 {
				return echo(ctx, k)
			}
			k.Go(func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(3 * time.Second)
				saved.Store(k.Check() == nil)
				return errors.New("the last save failed")
			})
			k.Go(func(context.Context) error { panic("broken") })
			<-ctx.Done()
			return ctx.Err()
		}
		f.start(0)
		f.put("a", "v")
		f.wantAnswer(0, "a", "", "v")
		if got := f.stats(0); !saved.Load() || got.FailedStops != 1 || got.Restarts != 1 {
			t.Errorf("got saved %v and %+v, want a save, one failed stop and one restart", saved.Load(), got)
		}
	})
}

func TestOpen_BadOptions(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		for want, o := range map[string]task.Options{
			"PerKey and Pool":      {PerKey: true, Pool: f.open(0).pool},
			"not with PerKey":      {PerKey: true, OnDemand: true},
			"Prepare requires":     {Prepare: func(context.Context, string) error { return nil }},
			"IdleTimeout requires": {IdleTimeout: time.Second},
			"MaxOnDemand requires": {MaxOnDemand: 1},
			"IdleTimeout = -1ns":   {OnDemand: true, IdleTimeout: -1},
			"MaxOnDemand = -1":     {OnDemand: true, MaxOnDemand: -1},
			"MaxStarting = -1":     {MaxStarting: -1},
		} {
			if _, err := task.Open[int](t.Context(), f.Node(0), "a", &o); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrInvalid with %q", err, want)
			}
		}
	})
}
