package task_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// An entry that Put would refuse holds up no other key, and does not delete its own task.
func TestSet_Sync_RefusedEntries(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		set, err := task.New[string](c.Node(0), "tenants", nil)
		must(t, err)
		must(t, set.Replace(t.Context(), map[string]string{"grown": "old", "removed": "old"}))
		tooLarge := strings.Repeat("x", taskstore.MaxValue)
		err = set.Sync(harness.Within(t, 5*time.Second), time.Minute, func(context.Context) (map[string]string, error) {
			return map[string]string{"": "new", tooLarge: "new", "grown": tooLarge, "large": tooLarge, "added": "new"}, nil
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the end of the context", err)
		}
		got, err := contentsOf(t.Context(), set)
		must(t, err)
		if want := map[string]string{"grown": "old", "added": "new"}; !cmp.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
