package records_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Only a prefix that begins with "oarlock/" deletes the library's records. The keys next to them are the
// program's.
func TestShard_DeletePrefix_SparesLibraryRecords(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		keys := []string{"a", "o", "oarlock", "oarlock.", "oarlock/", "oarlock/x/1", "oarlock/\xff", "oarlock0", "orders", "\xff"}
		for prefix, want := range map[string][]string{
			"":          {"oarlock/", "oarlock/x/1", "oarlock/\xff"},
			"o":         {"a", "oarlock/", "oarlock/x/1", "oarlock/\xff", "\xff"},
			"oarlock":   {"a", "o", "oarlock/", "oarlock/x/1", "oarlock/\xff", "orders", "\xff"},
			"oarlock/":  {"a", "o", "oarlock", "oarlock.", "oarlock0", "orders", "\xff"},
			"oarlock/x": {"a", "o", "oarlock", "oarlock.", "oarlock/", "oarlock/\xff", "oarlock0", "orders", "\xff"},
		} {
			var before node.Revision
			for _, key := range keys {
				before = harness.MustPut(t, s, key, "")
			}
			deleted, revision, err := s.DeletePrefix(t.Context(), prefix)
			if wantDeleted := int64(len(keys) - len(want)); deleted != wantDeleted || revision != before+1 || err != nil {
				t.Errorf("prefix %q: got %d records at revision %d, %v, want %d at %d", prefix, deleted, revision, err, wantDeleted, before+1)
			}
			if got, _ := keysOf(t, s, "", nil); !cmp.Equal(got, want) {
				t.Errorf("prefix %q: got the remaining keys %q, want %q", prefix, got, want)
			}
			if deleted, revision, err := s.DeletePrefix(t.Context(), prefix); deleted != 0 || revision != 0 || err != nil {
				t.Errorf("prefix %q again: got %d records at revision %d, %v, want none", prefix, deleted, revision, err)
			}
		}
	})
}

// A deletion of several steps finds all records on both sides of the library's, also with a short history.
func TestShard_DeletePrefix_SparesInSteps(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		put := func(prefix string, count int) {
			var ops []node.Op
			for i := range count {
				ops = append(ops, node.PutOp(fmt.Sprint(prefix, i), nil, nil))
			}
			for batch := range slices.Chunk(ops, 128) {
				_, err := s.Txn(t.Context(), node.Txn{Then: batch})
				harness.WantErr(t, "put", err, nil)
			}
		}
		const reserved = 300
		put("oarlock/x/", reserved)
		for _, tc := range []struct{ before, after int }{{128, 0}, {128, 1}, {0, 129}, {100, 100}, {1100, 1100}} {
			put("a", tc.before)
			put("z", tc.after)
			deleted, _, err := s.DeletePrefix(t.Context(), "")
			left, _ := keysOf(t, s, "", nil)
			if deleted != int64(tc.before+tc.after) || len(left) != reserved || err != nil {
				t.Errorf("%+v: got %d deleted and %d remaining records, %v, want that %d remain", tc, deleted, len(left), err, reserved)
			}
		}
	})
}

// A schedule and a sequence of IDs continue after the program has deleted all its records.
func TestShard_DeletePrefix_SparesSchedulesAndIDs(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		var runs atomic.Int32
		// Stops with the test.
		go cron.Run(ctx, n, "billing", cron.Every(10*time.Second), nil, func(context.Context, cron.Job) error {
			runs.Add(1)
			return nil
		})
		nextID := func() string {
			generator, err := ids.New(n, "orders", nil)
			if err != nil {
				t.Fatal(err)
			}
			id, err := generator.Next(ctx)
			harness.WantErr(t, "next ID", err, nil)
			return fmt.Sprint(id)
		}
		first := nextID()
		time.Sleep(25 * time.Second)
		runs.Store(0)
		_, _, err := n.Shard("cache").DeletePrefix(ctx, "")
		harness.WantErr(t, "DeletePrefix", err, nil)
		time.Sleep(30 * time.Second)
		if got := runs.Load(); got != 3 {
			t.Errorf("got %d runs in 30 s, want 3", got)
		}
		if nextID() == first {
			t.Errorf("the ID %s was issued twice", first)
		}
	})
}
