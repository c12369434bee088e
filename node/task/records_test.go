package task_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// Replace writes the differences, also beyond the limits of one transaction. Bad input changes
// nothing.
func TestSet_Replace(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.startAll()
		set := f.at(1).set
		wantList := func(want map[string]string) {
			t.Helper()
			got := map[string]string{}
			for e, err := range set.List(t.Context()) {
				must(t, err)
				got[e.Key] = e.Value
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("List (-want +got):\n%s", diff)
			}
		}
		f.fill(3)
		want := map[string]string{"key-0": "v", "key-1": "next"}
		for value, count := range map[string]int{"small": 400, strings.Repeat("x", 60_000): 50} {
			for i := range count {
				want[fmt.Sprint(count, "/", i)] = value
			}
			must(t, set.Replace(t.Context(), want))
		}
		f.wantAnswer(0, "key-0", "", "v")
		f.wantAnswer(0, "key-1", "", "next")
		if got := f.starts("key-0"); got != 1 {
			t.Errorf("got %d runs of an unchanged key, want 1", got)
		}
		harness.WantErr(t, "Replace", set.Replace(t.Context(), map[string]string{"a": "v", "": "v"}), node.ErrInvalid)
		wantList(want)
		if got, err := set.Get(t.Context(), "key-1"); got != "next" {
			t.Errorf("Get: got %q, %v, want next", got, err)
		}
		must(t, set.Replace(t.Context(), nil))
		wantList(map[string]string{})
	})
}

func TestSet_Errors(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.startAll()
		ctx, n, set := t.Context(), f.Node(0), f.at(0).set
		uneven, err := pool.Open(ctx, n, "uneven", 3)
		must(t, err)
		numbers, err := task.Open[int](ctx, n, "tenants", nil)
		must(t, err)
		f.put("text", "v")
		for name, c := range map[string]struct{ got, want error }{
			"no node":       {errorOf(task.Open[int](ctx, nil, "a", nil)), node.ErrInvalid},
			"empty name":    {errorOf(task.Open[int](ctx, n, "", nil)), node.ErrInvalid},
			"slash in name": {errorOf(task.Open[int](ctx, n, "a/b", nil)), node.ErrInvalid},
			"uneven pool":   {errorOf(task.Open[int](ctx, n, "a", &task.Options{Pool: uneven})), node.ErrInvalid},
			"empty key":     {set.Delete(ctx, ""), node.ErrInvalid},
			"long key":      {set.Put(ctx, strings.Repeat("k", 769), "v"), node.ErrTooLarge},
			"large value":   {set.Put(ctx, "a", strings.Repeat("v", 64<<10)), node.ErrTooLarge},
			"invalid UTF-8": {set.Put(ctx, "a", "caf\xe9"), node.ErrBadValue},
			"absent key":    {errorOf(set.Get(ctx, "a")), node.ErrNotFound},
			"another type":  {errorOf(numbers.Get(ctx, "text")), node.ErrBadValue},
			"no function":   {set.Run(ctx, nil), node.ErrInvalid},
			"a second Run":  {numbers.Run(ctx, func(context.Context, *task.Task[int]) error { return nil }), node.ErrConflict},
			"a zero Task":   {errorOf(n.Shard("a").Guarded(&task.Task[int]{}).Put(ctx, "a", nil, nil)), node.ErrInvalid},
		} {
			harness.WantErr(t, name, c.got, c.want)
		}
	})
}

func errorOf[T any](_ T, err error) error { return err }
