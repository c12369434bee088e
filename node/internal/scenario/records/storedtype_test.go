//go:build integration

package records_test

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// Absent fields get their defaults, stored fields win, and results share no memory.
func TestDecodeWithDefaults(t *testing.T) {
	type pair struct{ A, B int }
	type settings struct {
		Size   int
		Nested *pair
		ByName map[string]int
		List   []pair
	}
	defaults := func() settings { return settings{4096, &pair{1, 2}, map[string]int{"a": 1}, []pair{{1, 2}}} }
	decode := node.DecodeWithDefaults(defaults())
	for stored, change := range map[string]func(*settings){
		`{}`:                 func(*settings) {},
		"\ufeff{\"Size\":0}": func(s *settings) { s.Size = 0 },
		`{"Nested":{"B":5}}`: func(s *settings) { s.Nested.B = 5 },
		`{"ByName":{"b":2}}`: func(s *settings) { s.ByName = map[string]int{"b": 2} },
		`{"ByName":null}`:    func(s *settings) { s.ByName = nil },
		`{"List":[{"B":5}]}`: func(s *settings) { s.List = []pair{{B: 5}} },
	} {
		want := defaults()
		change(&want)
		got, err := decode([]byte(stored))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Fatalf("%s: got %v and the difference %s", stored, err, diff)
		}
		got.Nested.A, got.List[0].A = 9, 9
		clear(got.ByName)
	}
	if _, err := decode([]byte(`{"Size":"big"}`)); err == nil {
		t.Error("got no error for a field of the wrong type")
	}
	if _, err := node.DecodeWithDefaults(func() {})([]byte("null")); err == nil {
		t.Error("got no error for defaults that JSON cannot encode")
	}
}

// The types of two releases, as in the manual's section "Changing a stored type".
type (
	oldPlan struct{ Price int }
	newPlan struct{ Price, Seats int }
)

func (p oldPlan) total() int { return p.Price }
func (p newPlan) total() int { return p.Price * p.Seats }

func (p *newPlan) UnmarshalJSON(data []byte) error {
	type plain newPlan
	*p = newPlan{Seats: 1}
	return json.Unmarshal(data, (*plain)(p))
}

// A planRelease is one process of a release.
type planRelease struct {
	store  func() error        // writes the release's plan to the entity
	entity func() (int, error) // returns the entity's total
}

func startPlanRelease[P interface{ total() int }](t *testing.T, wg *sync.WaitGroup, n *node.Node, plan P, billed *atomic.Int64) planRelease {
	ctx := t.Context()
	set, setErr := task.New[P](n, "plans", nil)
	kind, kindErr := entity.Open[P](ctx, n, "plans", nil)
	if err := errors.Join(setErr, kindErr); err != nil {
		t.Fatal(err)
	}
	store := entity.Define(kind, "store", func(_ context.Context, e *entity.Entity[P], price int) (int, error) {
		e.State = plan
		return price, nil
	})
	list := func(context.Context) (map[string]P, error) { return map[string]P{"acme": plan}, nil }
	bill := func(_ context.Context, run *task.Task[P]) error {
		if run.Value.total() == 0 {
			t.Errorf("%s has billed 0", n.Name())
		}
		billed.Store(int64(run.Value.total()))
		return nil
	}
	// All three goroutines stop with the node.
	wg.Go(func() { kind.Serve(ctx) })
	wg.Go(func() { set.Sync(ctx, time.Second, list) })
	wg.Go(func() { set.Run(ctx, bill) })
	return planRelease{
		store: func() error {
			_, err := store.Call(ctx, "acme", 0)
			return err
		},
		entity: func() (int, error) {
			state, err := kind.Read(ctx, "acme")
			return state.total(), err
		},
	}
}

// Through a rollout and a rollback, tasks and entities never see zero for a new field.
func TestStoredType_TasksAndEntities(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var wg sync.WaitGroup
		t.Cleanup(wg.Wait)
		var billed atomic.Int64
		startOld := func(n *node.Node) planRelease { return startPlanRelease(t, &wg, n, oldPlan{5}, &billed) }
		startNew := func(n *node.Node) planRelease { return startPlanRelease(t, &wg, n, newPlan{5, 3}, &billed) }
		var last planRelease
		finish := func(when string, want int) {
			t.Helper()
			storeErr := last.store()
			time.Sleep(5 * time.Second)
			got, err := last.entity()
			if err := errors.Join(storeErr, err); err != nil || got != want || billed.Load() != int64(want) {
				t.Errorf("%s: got the totals %d and %d, %v, want %d", when, got, billed.Load(), err, want)
			}
		}
		roll := func(start func(*node.Node) planRelease) {
			for i := range c.Len() {
				c.Shutdown(i)
				c.Restart(i)
				c.AwaitReady()
				last = start(c.Node(i))
				c.PinOwner(1, i)
				time.Sleep(5 * time.Second)
				c.UnpinOwner(1)
				if got, err := last.entity(); err != nil || got != 5 {
					t.Errorf("node %d reads the other release's entity: got %d, %v, want 5", i, got, err)
				}
			}
		}
		for _, n := range c.Nodes() {
			last = startOld(n)
		}
		finish("at first", 5)
		roll(startNew)
		finish("after the rollout", 15)
		roll(startOld)
		finish("after the rollback", 5)
	})
}

// The new release reads and repairs an old record. An update by the old release keeps the new field.
func TestStoredType_Records(t *testing.T) {
	type oldLimits struct{ MaxUploads int }
	type newLimits struct{ MaxUploads, MaxBytes int }
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, shard, defaults := t.Context(), c.Node(0).Shard("limits"), newLimits{10, 4096}
		harness.MustPut(t, shard, "limits", `{"MaxUploads":500}`)
		records := node.Typed[newLimits]{Shard: shard, Decode: node.DecodeWithDefaults(defaults), Validate: func(l newLimits) error {
			if l.MaxBytes < 1 {
				return errors.New("MaxBytes must be positive")
			}
			return nil
		}}
		live, err := records.Live(ctx, "limits", defaults)
		expect := func(when string, want newLimits) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", when, err)
			}
			time.Sleep(time.Second)
			if got := live.Load(); got != want {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		expect("in the rollout", newLimits{500, 4096})
		_, err = records.Update(ctx, "limits", func(l newLimits, _ bool) (newLimits, error) { return newLimits{l.MaxUploads, 1}, nil })
		expect("after the new release's write", newLimits{500, 1})
		_, err = node.Typed[oldLimits]{Shard: shard}.Update(ctx, "limits", func(l oldLimits, _ bool) (oldLimits, error) { return oldLimits{l.MaxUploads + 1}, nil })
		expect("in the rollback", newLimits{501, 1})
	})
}
