//go:build integration

package functions_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/crash"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

// Only a list that has used its context can have been cut short by its deadline.
func TestSync_ListOutlastsItsDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		stall    func(context.Context)
		wantKept bool
	}{
		"UsesItsContext":    {func(ctx context.Context) { <-ctx.Done() }, true},
		"IgnoresItsContext": {func(context.Context) { time.Sleep(70 * time.Second) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			kind{run: runSync}.try(t, func(r *trial) {
				var first sync.Once
				r.start(func(ctx context.Context) error {
					first.Do(func() { c.stall(ctx) })
					if r.calls.Load() > 1 {
						<-ctx.Done()
					}
					return nil
				})
				time.Sleep(72 * time.Second)
				_, err := must(task.New[int](r.n, workName, nil)).Get(r.ctx, workKey)
				if (err == nil) != c.wantKept {
					r.t.Errorf("the task that the list lacks: got %v, want it kept: %v", err, c.wantKept)
				}
			})
		})
	}
}

type panickyValue bool

func (v panickyValue) MarshalJSON() ([]byte, error) {
	if v {
		panic(bug)
	}
	return []byte("false"), nil
}

// A value whose encoding panics holds up no other key.
func TestSync_ValuePanics(t *testing.T) {
	kind{run: runSync}.try(t, func(r *trial) {
		set := must(task.Open[panickyValue](r.ctx, r.n, workName, nil))
		go set.Sync(r.ctx, time.Minute, func(context.Context) (map[string]panickyValue, error) { // Stops with the trial.
			return map[string]panickyValue{"bad": true, "good": false}, nil
		})
		time.Sleep(5 * time.Second)
		if _, err := set.Get(r.ctx, "good"); err != nil {
			r.t.Error(err)
		}
		r.log.Want(r.t, "recovered from a panic")
	})
}

// A function that borrows its caller's goroutine gives the caller's labels back, even if its context lacks them.
func TestLabels_AreRestored(t *testing.T) {
	for _, k := range slices.DeleteFunc(kinds(), func(k kind) bool { return !k.inline || !k.labeled }) {
		t.Run(k.name, func(t *testing.T) {
			k.try(t, func(r *trial) {
				want := crash.NewLabel("task", "outer", "key")
				pprof.Do(r.ctx, want.Set(want.Name, encrypter), func(context.Context) {
					unrelated, cancel := context.WithTimeout(context.Background(), time.Minute)
					defer cancel()
					_ = k.run(unrelated, r.n, func(context.Context) error {
						r.calls.Add(1)
						return nil
					})
					got, header := ownLabel()
					if r.calls.Load() == 0 || got != want || !strings.Contains(header, "payments") {
						r.t.Errorf("after %d calls: got the header %s, want %v and the user's label", r.calls.Load(), header, want)
					}
				})
			})
		})
	}
}

// A goroutine of the node serves all keys, so its crash must not blame the key whose call has started it.
func TestLabels_StayOffTheNodesGoroutines(t *testing.T) {
	kind{run: runTask}.try(t, func(r *trial) {
		got := make(chan crash.Label, 1)
		r.start(func(context.Context) error {
			bridge.Of(r.n).Runtime.Tasks.Go(func() { // Stops at once.
				label, _ := ownLabel()
				got <- label
			})
			return nil
		})
		if label := <-got; label != (crash.Label{}) {
			r.t.Errorf("got the label %v, want none", label)
		}
	})
}

// All goroutines of a task get the same context, because a hold retains a context for each parent until the run ends.
func TestLabels_AddNoContextToAHold(t *testing.T) {
	kind{run: runTask}.try(t, func(r *trial) {
		const goroutines = 10
		contexts := make(chan context.Context, goroutines)
		go setWithKey(r.ctx, r.n).Run(r.ctx, func(_ context.Context, t *task.Task[int]) error { // Stops with the trial.
			for range goroutines {
				t.Go(func(ctx context.Context) error {
					contexts <- t.Context(ctx)
					return nil
				})
			}
			return nil
		})
		retained := map[context.Context]bool{}
		for range goroutines {
			retained[<-contexts] = true
		}
		if len(retained) != 1 {
			r.t.Errorf("got %d contexts for %d goroutines that have returned, want 1", len(retained), goroutines)
		}
	})
}

// A nil pointer is also an ordinary error for the functions that are no kind of work.
func TestNilPointer_OtherFunctions(t *testing.T) {
	var nilPointer error = (*fs.PathError)(nil)
	for name, run := range map[string]func(context.Context, *node.Node) error{
		"Answer": func(ctx context.Context, n *node.Node) error {
			must(n.Answer(workName, func(context.Context, string, []byte) ([]byte, error) { return nil, nilPointer }))
			_, err := n.Ask(ctx, n.ID(), workName, nil)
			return err
		},
		"Update": func(ctx context.Context, n *node.Node) error {
			_, err := n.ShardAt(1).Update(ctx, workKey, func([]byte) ([]byte, error) { return nil, nilPointer })
			return err
		},
		"Hold": func(ctx context.Context, n *node.Node) error {
			return barrier.Hold(ctx, n, workName, func(context.Context, node.Token) error { return nilPointer })
		},
		"Double": func(ctx context.Context, n *node.Node) error {
			return barrier.Double(ctx, n, workName, 1, func(context.Context, int) error { return nilPointer })
		},
		"OnShutdown": func(ctx context.Context, n *node.Node) error {
			must(n.OnShutdown(func(context.Context) error { return nilPointer }))
			return n.Shutdown(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			kind{run: runTask}.try(t, func(r *trial) {
				defer func() {
					if value := recover(); value != nil {
						r.t.Errorf("got the panic %v", value)
					}
				}()
				err := run(r.ctx, r.n)
				if err == nil || errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "nil pointer") {
					r.t.Errorf("got %v, want an error that names the nil pointer", err)
				}
			})
		})
	}
}

// Prepare runs under the label of its key, which moves despite a panic.
func TestPrepare_Panics(t *testing.T) {
	var log harness.Log
	o := &nodetest.Options{Shards: 1, Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Error) }}
	harness.Run(t, 2, o, func(t *testing.T, c *nodetest.Cluster) {
		prepare := func(_ context.Context, key string) error {
			if got, _ := ownLabel(); got != crash.NewLabel(string(base.WorkTask), workName, key) {
				t.Errorf("got the label %v for the key %s", got, key)
			}
			panic(bug)
		}
		var running [2]atomic.Int32
		for i, n := range c.Nodes() {
			bridge.Of(n).Runtime.SetEncrypter(encrypter)
			set := must(task.Open[int](t.Context(), n, workName, &task.Options{PerKey: true, Prepare: prepare}))
			must(0, set.Replace(t.Context(), map[string]int{"a": 1, "b": 1}))
			go set.Run(t.Context(), func(ctx context.Context, _ *task.Task[int]) error { // Stops with the test.
				running[i].Add(1)
				defer running[i].Add(-1)
				<-ctx.Done()
				return nil
			})
			time.Sleep(10 * time.Second)
		}
		c.Await("a task on the second node", func() bool { return running[1].Load() == 1 })
		log.Want(t, bug)
	})
}

// The keys of a batch that has crashed run alone, and the other keys still share their calls.
func TestLoop_CrashedBatchRunsKeyByKey(t *testing.T) {
	kind{run: runDoBatch}.try(t, func(r *trial) {
		suspect(r.n, 1, base.Work{Kind: base.WorkLoop, Name: workName}, "c", "d")
		var mu sync.Mutex
		var got []string
		l := sweep.Loop{Name: workName, Every: time.Hour}
		l.Keys = func(context.Context) ([]string, error) { return strings.Split("abcdef", ""), nil }
		l.DoBatch = func(_ context.Context, _ sweep.Part, keys []string) error {
			if label, _ := ownLabel(); label != crash.NewLabel("sweep", workName, keys...) {
				r.t.Errorf("got the label %v for the keys %v", label, keys)
			}
			mu.Lock()
			defer mu.Unlock()
			got = append(got, strings.Join(keys, ""))
			return nil
		}
		go l.Run(r.ctx, r.n) // Stops with the trial.
		time.Sleep(20 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		slices.Sort(got)
		if want := []string{"ab", "c", "d", "ef"}; !slices.Equal(got, want) {
			r.t.Errorf("got the batches %q, want %q", got, want)
		}
	})
}

// A paused alarm gives up its place among the running alarms at once.
func TestPause_DelaysNoOtherAlarm(t *testing.T) {
	kind{run: runAlarm}.try(t, func(r *trial) {
		suspect(r.n, 2, base.Work{Kind: base.WorkAlarm, Name: workName}, workKey)
		const period = 100 * time.Millisecond
		var calls atomic.Int32
		k := must(entity.Open[int](r.ctx, r.n, workName, &entity.Options{MaxAlarms: 1}))
		k.OnAlarm(func(_ context.Context, e *account) error {
			calls.Add(1)
			e.SetAlarm(time.Now().Add(period))
			return nil
		})
		start := entity.Define(k, "start", func(_ context.Context, e *account, _ int) (int, error) {
			e.SetAlarm(time.Now())
			return 0, nil
		})
		go k.Serve(r.ctx) // Stops with the trial.
		must(start.Call(r.ctx, "healthy", 0))
		must(start.Call(r.ctx, workKey, 0))
		for second := range 10 {
			time.Sleep(time.Second)
			if got := calls.Swap(0); got < 5 {
				r.t.Errorf("in second %d: got %d alarms of the healthy key, want one every %v", second, got, period)
			}
		}
	})
}

// The warning of a hang also counts the other functions of that name that hang or fail.
func TestHang_HidesNoOtherFailure(t *testing.T) {
	kind{run: runOnce}.try(t, func(r *trial) {
		release := make(chan struct{})
		defer close(release)
		for _, job := range []string{workName + "-1", workName + "-2", workName + "-3"} {
			go r.n.ShardAt(1).RunOnce(r.ctx, job, nil, func(context.Context, *node.Run) ([]byte, error) { // Stops with the trial.
				r.calls.Add(1)
				<-release
				return nil, nil
			})
		}
		r.await("three calls", func() bool { return r.calls.Load() == 3 })
		r.cancel()
		time.Sleep(2 * r.n.DrainTimeout())
		const want = `the function of RunOnce "billing-1" hangs past its deadline or cancellation, and 2 more hang or keep failing`
		if got := r.health(); !strings.Contains(got, want) {
			r.t.Errorf("got the health %q, want %q", got, want)
		}
	})
}

// A partition that returns to the node where its earlier callback hangs moves on, even after a doubling. The hanging
// callback also takes up a place of OwnOptions.Max.
func TestPool_PartitionAvoidsAHangingCallback(t *testing.T) {
	for _, limit := range []int{0, 1, 2} {
		t.Run(fmt.Sprint("Max", limit), func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
				release := make(chan struct{})
				var hung atomic.Bool
				var running [3]atomic.Int32
				own := func(i, limit int) *pool.Pool {
					p := must(pool.Open(t.Context(), c.Node(i), workName, 3))
					go p.Own(t.Context(), &pool.OwnOptions{Max: limit}, func(ctx context.Context, _ *pool.Partition) error { // Stops with the test.
						running[i].Add(1)
						<-ctx.Done()
						running[i].Add(-1)
						if i == 0 && context.Cause(ctx) == node.ErrLost && !hung.Swap(true) {
							<-release
						}
						return nil
					})
					return p
				}
				own(0, limit)
				own(1, 0)
				p := own(2, 0)
				wantRunning := func(when string, want int32) {
					t.Helper()
					time.Sleep(time.Minute)
					if got := running[0].Load() + running[1].Load() + running[2].Load(); got != want {
						t.Errorf("%s: got %d callbacks, want %d", when, got, want)
					}
				}
				wantRunning("at first", 3)
				c.Isolate(0)
				time.Sleep(20 * time.Second)
				c.Heal()
				wantRunning("during the hang", 3)
				if got := harness.Warnings(t, c.Node(1)); !strings.Contains(got, `pool "billing" for partition`) {
					t.Errorf("got the warnings %q, want the hanging callback", got)
				}
				must(0, p.Resize(t.Context(), 6))
				wantRunning("after a doubling", 6)
				close(release)
				c.Await("work on the first node", func() bool { return running[0].Load() == int32(cmp.Or(limit, 2)) })
			})
		})
	}
}

// MaxFailures gives up no due time of a paused job, because its function has not been called.
func TestPause_SkipsNoDueTime(t *testing.T) {
	kind{run: runCron}.try(t, func(r *trial) {
		suspect(r.n, 2, base.Work{Kind: base.WorkCron, Name: workName}, "")
		o := &cron.Options{MaxFailures: 2, MaxBackoff: time.Second, Logger: slog.New(slog.DiscardHandler)}
		go cron.Run(r.ctx, r.n, workName, cron.Every(5*time.Second), o, func(context.Context, cron.Job) error { return nil }) // Stops with the trial.
		time.Sleep(20 * time.Second)
		if s := must(cron.Get(r.ctx, r.n, workName)); s.Skipped > 0 || !strings.Contains(s.LastError, "has crashed the process") {
			r.t.Errorf("got %+v, want the pause as the error, and no skipped due time", s)
		}
	})
}
