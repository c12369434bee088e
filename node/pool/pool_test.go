package pool

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A size must be one that the pool has had, or twice its current one. Other input is rejected.
func TestOpen(t *testing.T) {
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		for _, c := range []struct {
			name       string
			size, want int
			err        error
			text       string
		}{
			{"p", 0, 0, node.ErrNotFound, "no such pool"},
			{"p", 8, 8, nil, ""},
			{"p", 12, 0, ErrMismatch, "12 were requested, but it has 8 and can only be doubled, to 16"},
			{"p", 4, 0, ErrMismatch, "it has 8"},
			{"p", 32, 0, ErrMismatch, "it has 8"},
			{"p", 16, 16, nil, ""},
			{"p", 8, 16, nil, ""},
			{"p", 0, 16, nil, ""},
			{"odd", 3, 3, nil, ""},
			{"q", -1, 0, node.ErrInvalid, "-1 partitions"},
			{"q", MaxPartitions + 1, 0, node.ErrInvalid, "131073 partitions"},
			{"a/b", 1, 0, node.ErrInvalid, "slash"},
			{"", 1, 0, node.ErrInvalid, "name"},
		} {
			p, err := Open(t.Context(), f.Node(0), c.name, c.size)
			if !errors.Is(err, c.err) || err != nil && !strings.Contains(err.Error(), c.text) {
				t.Errorf("Open(%q, %d): got %v, want %v with %q", c.name, c.size, err, c.err, c.text)
			}
			if err == nil {
				p.Close()
				if p.Partitions() != c.want {
					t.Errorf("Open(%q, %d): got %d partitions, want %d", c.name, c.size, p.Partitions(), c.want)
				}
			}
		}
		if names, err := Names(t.Context(), f.Node(0)); err != nil || !slices.Equal(names, []string{"odd", "p"}) {
			t.Errorf("Names: got %q, %v", names, err)
		}
		if got := f.withReason(ReasonNoWorkers); got != 16 {
			t.Errorf("got %d partitions that wait for a worker, want 16", got)
		}
	})
}

// Own rejects bad options and a second call, retries a failed callback, and ends with its pool.
func TestPool_Own_Contract(t *testing.T) {
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		var tokens []node.Token
		j := f.work(0, 1, nil, func(_ context.Context, part *Partition) error {
			tokens = append(tokens, part.Token())
			if len(tokens) < 3 {
				return errors.New("not yet")
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		part, held := j.Held("any")
		if !held || part.Context(t.Context()) != part.Context(t.Context()) {
			t.Fatalf("after the callback returned nil: held = %v, or one parent gives two contexts", held)
		}
		err := j.Own(t.Context(), &OwnOptions{Weight: -1, RestartWait: 1, Load: &LoadOptions{DeadBand: -1}}, nil)
		for _, field := range []string{"Weight", "RestartWait", "DeadBand", "fn is nil"} {
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), field) {
				t.Errorf("got %v, want ErrInvalid that names %s", err, field)
			}
		}
		if err := f.open(0, 1).Own(t.Context(), nil, func(context.Context, *Partition) error { return nil }); !errors.Is(err, node.ErrConflict) {
			t.Errorf("second Own: got %v, want ErrConflict", err)
		}
		j.Close()
		if err := j.wait(); !errors.Is(err, node.ErrClosed) {
			t.Errorf("after Close: got %v, want ErrClosed", err)
		}
		if want := slices.Repeat([]node.Token{part.Token()}, 3); !slices.Equal(tokens, want) {
			t.Errorf("got calls with tokens %v, want %v", tokens, want)
		}
		if _, err := part.Shard().Put(t.Context(), "k", nil, nil); !errors.Is(err, node.ErrFenced) {
			t.Errorf("write after the release: got %v, want ErrFenced", err)
		}
		none := FromContext(t.Context())
		if _, err := part.Shard().Guarded(none).Put(t.Context(), "k", nil, nil); !errors.Is(err, node.ErrInvalid) || none.Check() == nil {
			t.Errorf("write under a nil Partition: got %v, want ErrInvalid", err)
		}
	})
}

// Workers share the partitions evenly, a join moves only the newcomer's share, and the partitions
// of a killed planner resume within a second of the TTL. WatchOwners and Plan show the result.
func TestPool_Own_Scaling(t *testing.T) {
	withFleet(t, 1, 4, func(t *testing.T, f *fleet) {
		write := func(n *node.Node) func(context.Context, *Partition) error {
			return func(ctx context.Context, part *Partition) error {
				for _, key := range slices.DeleteFunc(testKeys(), func(key string) bool { return !part.Contains(key) }) {
					if _, err := n.Shard(key).Guarded(part).Put(ctx, key, nil, nil); err != nil && ctx.Err() == nil {
						t.Errorf("guarded write of %q: %v", key, err)
					}
				}
				<-ctx.Done()
				return nil
			}
		}
		first := f.work(1, 24, nil, write(f.Node(1)))
		f.awaitCounts(24, 24)
		second := f.work(2, 24, nil, write(f.Node(2)))
		f.work(3, 24, nil, write(f.Node(3)))
		f.awaitCounts(24, 8, 8, 8)
		f.wantIdle()

		f.work(4, 24, nil, nil)
		f.awaitCounts(24, 6, 6, 6, 6)
		if f.takeStarts() != 6 {
			t.Error("a join moved more than the newcomer's share")
		}
		if got, want := f.plan().Planner, f.Node(1).ID(); got != want {
			t.Fatalf("got planner %s, want %s", got, want)
		}
		f.Kill(1)
		if took := f.awaitCounts(24, 8, 8, 8); took > 6*time.Second || f.takeStarts() != 6 || f.withReason(ReasonWorkerFailed) != 6 {
			t.Errorf("after a kill, want 6 partitions to move within 6s; it took %v, and the plan is %+v", took, f.plan())
		}
		if err := first.wait(); !errors.Is(err, node.ErrClosed) {
			t.Errorf("Own of a closed node: got %v, want ErrClosed", err)
		}

		observer, owners, events := f.open(0, 0), map[int]string{}, 0
		for o, err := range observer.WatchOwners(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			owners[o.Partition] = o.Member.ID
			events++
			if events == 24 {
				second.cancel()
			}
			time.Sleep(100 * time.Millisecond)
			if events == 24+8 {
				break
			}
		}
		f.awaitCounts(24, 12, 12)
		if second.wait() != context.Canceled {
			t.Errorf("Own: got %v, want the context's cause", second.wait())
		}
		plan := f.plan()
		for _, a := range plan.Partitions {
			if a.Holder != a.Worker || owners[a.Partition] != a.Worker || a.Token == 0 {
				t.Errorf("got %+v, and WatchOwners says %s", a, owners[a.Partition])
			}
		}
		if o := observer.OwnerOf("a"); o.Member.ID != plan.Partitions[observer.PartitionOf("a")].Holder || o.Member.Addr == "" {
			t.Errorf("OwnerOf: got %+v", o)
		}
	})
}

// Shutdown cancels a callback once the next holder is queued, and holds the partition until the
// callback returns. A callback that hangs loses the partition at the drain timeout.
func TestPool_Own_Shutdown(t *testing.T) {
	withFleet(t, 1, 3, func(t *testing.T, f *fleet) {
		j := f.work(1, 4, nil, func(ctx context.Context, part *Partition) error {
			<-ctx.Done()
			for info, err := range part.Shard().Locks(t.Context(), keyspaceOf("p").lock(part.id)) {
				if err != nil || info.Waiting != 1 || !errors.Is(context.Cause(ctx), node.ErrHandedOver) {
					t.Errorf("canceled with %v while the lock is %+v, %v: want a handover to one waiter", context.Cause(ctx), info, err)
				}
			}
			time.Sleep(3 * time.Second)
			if _, err := part.Shard().Put(t.Context(), "last", nil, nil); err != nil {
				t.Errorf("write while draining: %v", err)
			}
			return nil
		})
		f.awaitCounts(4, 4)
		f.work(2, 4, nil, func(context.Context, *Partition) error {
			<-t.Context().Done()
			return nil
		})
		f.awaitCounts(4, 2, 2)
		f.Shutdown(1)
		if took := f.awaitCounts(4, 4); took > 100*time.Millisecond || f.withReason(ReasonWorkerLeft) != 2 {
			t.Errorf("the partitions resumed %v after Shutdown, with plan %+v", took, f.plan())
		}
		if err := j.wait(); !errors.Is(err, node.ErrClosed) {
			t.Errorf("Own: got %v, want ErrClosed", err)
		}

		f.work(3, 4, nil, nil)
		if took := f.awaitCounts(4, 2, 2); took < 10*time.Second || took > 11*time.Second {
			t.Errorf("a hanging callback delayed the handover by %v, want DrainTimeout", took)
		}
		if err := f.Node(2).Shutdown(t.Context()); err == nil || !strings.Contains(err.Error(), "callbacks are still running") {
			t.Errorf("Shutdown with a hanging callback: got %v", err)
		}
		f.awaitCounts(4, 4)
	})
}

// Weights and caps decide the counts, and a second pool has its own workers.
func TestPool_Own_WeightAndMax(t *testing.T) {
	withFleet(t, 1, 2, func(t *testing.T, f *fleet) {
		f.work(0, 12, &OwnOptions{Max: 4}, nil)
		f.awaitCounts(12, 4)
		if f.withReason(ReasonNoRoom) != 8 {
			t.Errorf("want 8 partitions without room in %+v", f.plan())
		}
		f.work(1, 12, &OwnOptions{Weight: 3}, nil)
		f.awaitCounts(12, 3, 9)

		other, err := Open(t.Context(), f.Node(2), "other", 3)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		ran := make(chan int, 100)
		other.Own(ctx, nil, func(_ context.Context, part *Partition) error {
			ran <- part.Index()
			return nil
		})
		other.Close()
		if len(ran) != 3 || len(f.plan().Workers) != 2 {
			t.Errorf("the other pool ran %d partitions, want 3, and this one has the workers %+v", len(ran), f.plan().Workers)
		}
	})
}

// The partitions of a restarting worker wait for it, but no longer than it asked.
func TestPool_Own_RestartWait(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		o := &OwnOptions{RestartWait: 10 * time.Second}
		f.work(1, 8, o, nil)
		f.awaitCounts(8, 8)
		f.work(0, 8, o, nil)
		f.awaitCounts(8, 4, 4)
		f.takeStarts()
		f.Shutdown(1)
		time.Sleep(5 * time.Second)
		f.Restart(1)
		f.work(1, 8, o, nil)
		f.awaitCounts(8, 4, 4)
		time.Sleep(12 * time.Second)
		if f.takeStarts() != 4 || !slices.Equal(f.counts(8), []int{4, 4}) {
			t.Errorf("partitions moved during a restart: %+v", f.plan())
		}
		f.Shutdown(1)
		if took := f.awaitCounts(8, 8); took < 8*time.Second || took > 12*time.Second {
			t.Errorf("the partitions of a worker that did not return waited for %v, want about 10s", took)
		}
	})
}

// A hot partition gets a worker to itself. Reports cost no log entry, and a new planner does not
// undo the balance before it knows the loads.
func TestPool_Own_Load(t *testing.T) {
	withFleet(t, 1, 3, func(t *testing.T, f *fleet) {
		work := func(i int) job {
			return f.work(i, 12, &OwnOptions{Load: &LoadOptions{Interval: time.Second}}, func(ctx context.Context, part *Partition) error {
				for syncx.Sleep(ctx, 100*time.Millisecond) {
					part.AddLoad(1)
					if part.Index() == 0 {
						part.AddLoad(9)
					}
				}
				return nil
			})
		}
		work(1)
		f.awaitCounts(12, 12)
		work(2)
		work(3)
		f.awaitCounts(12, 1, 5, 6)
		f.wantIdle()
		plan := f.plan()
		if load := plan.Partitions[0].Load; load < 90 || load > 110 {
			t.Errorf("got load %v, want about 100", load)
		}
		for leader := range f.Node(0).Shard("p").Observe(t.Context(), keyspaceOf("p").key(plannerElection)) {
			f.Node(0).Shard("p").ForceRelease(t.Context(), keyspaceOf("p").key(plannerElection), leader.Token)
			break
		}
		time.Sleep(5 * time.Second)
		if f.takeStarts() != 0 || f.plan().Planner == plan.Planner {
			t.Errorf("want a new planner that moves nothing, got %+v", f.plan())
		}
	})
}

// A plan that cannot be read is replaced, and the stored steps stay few.
func TestPool_Own_RepairsPlan(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		j := f.work(0, 8, nil, nil)
		f.awaitCounts(8, 8)
		bad := j.keys.step(j.view.Load().lastStep() + 1)
		if _, err := j.home.Put(t.Context(), bad, []byte("\x01garbage"), nil); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			other := f.work(1, 8, nil, nil)
			f.awaitCounts(8, 4, 4)
			other.cancel()
			other.wait()
			f.awaitCounts(8, 8)
		}
		if v, err := readView(t.Context(), f.Node(1), "p"); err != nil || v.unreadable != nil || len(v.steps) > 3 {
			t.Errorf("got %+v, %v", v, err)
		}
	})
}
