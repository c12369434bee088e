package taskstore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
	"github.com/oarlock/oarlock/node/nodetest"
)

func TestMain(m *testing.M) { harness.Main(m) }

// Paused keys are read once for each change of the set, and a search that has timed out goes on where it ended.
func TestStore_IsUnattended_ManyPausedKeys(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		s := taskstore.New(c.Node(0), "tenants")
		for batch := range 100 {
			var keys []string
			for i := range fsm.MaxTxnOps - 1 {
				keys = append(keys, fmt.Sprint(batch, "-", i))
			}
			_, err := c.Node(0).ShardAt(1).Txn(ctx, s.PausedTxn(keys))
			harness.WantErr(t, "Txn", err, nil)
		}
		c.Delay(0, 1, 50*time.Millisecond, 0)
		search := func(limit time.Duration) (found bool, took time.Duration) {
			began := time.Now()
			found = taskstore.New(c.Node(1), "tenants").IsUnattended(harness.Within(t, limit))
			return found, time.Since(began)
		}
		_, first := search(time.Minute)
		if found, second := search(time.Minute); found || second > first/2 {
			t.Errorf("got %v after %v, want false in under half of the first search's %v", found, second, first)
		}

		harness.WantErr(t, "Put", s.Put(ctx, "last", []byte("1")), nil)
		for range 10 {
			if found, _ := search(first * 2 / 3); found {
				return
			}
		}
		t.Error("ten short searches have missed the key behind the paused keys")
	})
}
