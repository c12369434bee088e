package task_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/task"
)

// slowStop makes one key keep running after its context has ended, until release is called.
func (f *fleet) slowStop(key string) (release func()) {
	blocked, release := context.WithCancel(f.t.Context())
	f.work = func(ctx context.Context, k *task.Task[string]) error {
		echo(ctx, k)
		if k.Key == key {
			<-blocked.Done()
		}
		return nil
	}
	return release
}

func (f *fleet) warns(i int, text string) bool {
	health, _ := f.Node(i).Health(f.t.Context())
	return strings.Contains(fmt.Sprint(health.Warnings), text)
}

func (f *fleet) stats(i int) bridge.TaskStats { return bridge.TasksOf(f.Node(i)).Stats()[0] }

// A run that overruns its move delays only its own key. It stays valid, Health names it, and
// Restart fences it.
func TestMove_SlowStop(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		f.slowStop("key-0")
		f.startAll()
		keys := f.fill(18)
		slow := f.running("key-0")
		other := (slow.node + 1) % 3
		guarded := f.Node(slow.node).Shard(slow.Key).Guarded(slow.Task)
		handedOver := make(chan error, 1)
		go func() { handedOver <- f.Node(slow.node).HandOver(t.Context()) }() // Stops at its limit.
		<-slow.Done()
		began := time.Now()
		for _, key := range keys[1:] {
			f.wantAnswer(other, key, "", "v")
		}
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the other keys paused for %v", took)
		}
		if err := <-handedOver; err == nil || time.Since(began) < 15*time.Second {
			t.Errorf("HandOver: got %v after %v, want an error after 15 s", err, time.Since(began))
		}
		if slow.Check() != nil || f.starts(slow.Key) != 1 || !f.warns(other, slow.Key) {
			t.Errorf("got Check %v, %d starts and the warning %v, want one valid run and a warning", slow.Check(), f.starts(slow.Key), f.warns(other, slow.Key))
		}
		harness.MustPut(t, guarded, "cursor", "1")

		must(t, f.at(other).set.Restart(t.Context(), slow.Key))
		f.wantAnswer(other, slow.Key, "", "v")
		harness.WantErr(t, "Check of the fenced run", slow.Check(), node.ErrLost)
		harness.WantErr(t, "a write of the fenced run", errorOf(guarded.Put(t.Context(), "cursor", nil, nil)), node.ErrFenced)
		if f.warns(other, slow.Key) || f.stats(slow.node).Moves == 0 {
			t.Errorf("got the warning %v and %+v, want moves and no warning", f.warns(other, slow.Key), f.stats(slow.node))
		}
	})
}

// A stop gives a request all of DrainTimeout, and then the function time to save. That also holds
// without HandOver.
func TestMove_ShutdownWaits(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		saved := make(chan error, 3)
		f.work = func(ctx context.Context, k *task.Task[string]) error {
			guarded := f.Node(f.running(k.Key).node).Shard(k.Key).Guarded(k)
			k.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(9 * time.Second)
				fmt.Fprint(w, r.Context().Err())
			}))
			<-ctx.Done()
			if t.Context().Err() == nil {
				time.Sleep(4 * time.Second)
				saved <- errorOf(guarded.Put(t.Context(), "cursor", nil, nil))
			}
			return nil
		}
		f.startAll()
		holder := f.running(f.fill(1)[0]).node
		var running sync.WaitGroup
		running.Go(func() { f.wantAnswer((holder+1)%3, "key-0", "", "<nil>") })
		time.Sleep(100 * time.Millisecond)
		must(t, f.Node(holder).Shutdown(t.Context()))
		running.Wait()
		must(t, <-saved)
		f.awaitRun("key-0")
	})
}

// A run under its own lock is lost with its node's session, and the key then runs elsewhere.
func TestMove_DetachedRunIsLost(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.slowStop("key-0")
		f.startAll()
		slow := f.running(f.fill(1)[0])
		harness.WantErr(t, "HandOver", f.Node(slow.node).HandOver(harness.Within(t, time.Second)), context.DeadlineExceeded)
		f.Isolate(slow.node)
		f.Await("the next run", func() bool { return f.starts(slow.Key) == 2 })
		harness.WantErr(t, "Check", slow.Check(), node.ErrLost)
	})
}

// Replicas refuse a write that a run has sent before its restart. The same restart fences no write of
// another key.
func TestGuarded_LateWrite(t *testing.T) {
	inAllPlacements(t, func(t *testing.T, f *fleet) {
		f.startAll()
		keys := f.fill(18)
		old := f.running(keys[0])
		distant := harness.AddClient(f.Cluster)
		for shard := range f.Node(distant).Shards() {
			harness.MustPut(t, shard, "opens the session", "")
		}
		for i := range distant {
			f.Delay(distant, i, 200*time.Millisecond, 0)
		}
		var writes sync.WaitGroup
		for _, key := range keys {
			guarded := f.Node(distant).Shard(key).Guarded(f.running(key).Task)
			for what, write := range map[string]func() error{
				"write":   func() error { return errorOf(guarded.Put(t.Context(), key, nil, nil)) },
				"lock":    func() error { return errorOf(guarded.Lock(t.Context(), key, nil)) },
				"session": func() error { return errorOf(guarded.Session(t.Context(), 0)) },
			} {
				writes.Go(func() {
					if err := write(); key != old.Key && err != nil {
						t.Errorf("%s of the valid run of %s: %v", what, key, err)
					} else if key == old.Key && !errors.Is(err, node.ErrFenced) {
						t.Errorf("%s of the superseded run: got %v, want ErrFenced", what, err)
					}
				})
			}
		}
		time.Sleep(20 * time.Millisecond)
		f.put(old.Key, "next")
		f.wantAnswer(0, old.Key, "", "next")
		writes.Wait()
	})
}

// A lost run that does not return delays only its own key when its node gets the keys back.
func TestRun_SlowAfterLoss(t *testing.T) {
	withFleet(t, "workers", func(t *testing.T, f *fleet) {
		release := f.slowStop("key-0")
		f.start(0)
		keys := f.fill(18)
		f.Isolate(0)
		time.Sleep(7 * time.Second)
		f.Heal()
		for _, key := range slices.Backward(keys) {
			if key == "key-0" {
				release()
			}
			f.Await("the second run of "+key, func() bool { return f.starts(key) == 2 })
		}
	})
}

// Health names a set that some nodes with other work do not run.
func TestRun_OnlyOnCanary(t *testing.T) {
	inBothPlacements(t, func(t *testing.T, f *fleet) {
		for i := range f.Len() {
			older, err := task.Open[string](t.Context(), f.Node(i), "older", &task.Options{Pool: f.open(i).pool})
			must(t, err)
			go older.Run(t.Context(), echo) // Stops with the test.
		}
		f.run(0)
		f.Await("the warning", func() bool { return f.warns(1, `"tenants" does not run`) })
		f.run(1)
		f.run(2)
		f.Await("the end of the warning", func() bool { return !f.warns(1, "does not run") })
	})
}

// A stop with a long deadline waits for a batch that exceeds DrainTimeout. A job and a leadership
// that the run guards outlast both the restarts of other keys and the handover.
func TestMove_LongDeadline(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		release := f.slowStop("key-0")
		f.startAll()
		keys := f.fill(6)
		ctx, slow := t.Context(), f.running(keys[0])
		guarded := f.Node(slow.node).Shard(slow.Key).Guarded(slow.Task)
		lead, err := guarded.Campaign(ctx, "leader", nil)
		must(t, err)
		handedOver := make(chan error, 1)
		must(t, errorOf(guarded.RunOnce(ctx, "billing", nil, func(context.Context, *node.Run) ([]byte, error) {
			for _, key := range keys[1:] {
				f.put(key, "next")
				f.wantAnswer(0, key, "", "next")
			}
			go func() { handedOver <- f.Node(slow.node).HandOver(harness.Within(t, time.Minute)) }() // Stops with the run.
			time.Sleep(20 * time.Second)
			return nil, nil
		})))
		must(t, lead.Proclaim(ctx, []byte("still valid")))
		release()
		must(t, <-handedOver)
	})
}

// Neighbours that keep failing on slow disks do not starve a guarded write.
func TestGuarded_FailingNeighbours(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.startAll()
		healthy := f.running(f.fill(1)[0])
		numbers, err := task.Open[int](t.Context(), f.Node(0), "tenants", nil)
		must(t, err)
		for i := range 100 {
			must(t, numbers.Put(t.Context(), fmt.Sprint(i), i))
		}
		for i := range f.Len() {
			f.Disk(i).Slow(40 * time.Millisecond)
		}
		guarded := f.Node(healthy.node).Shard(healthy.Key).Guarded(healthy.Task)
		for range 20 {
			must(t, errorOf(guarded.Put(harness.Within(t, time.Second), "cursor", nil, nil)))
		}
	})
}
