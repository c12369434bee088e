//go:build integration

package task_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
	"github.com/oarlock/oarlock/node/nodetest"
)

func (f *fleet) usesPerKey() bool {
	f.t.Helper()
	d, err := taskstore.New(f.Node(0), "tenants").Definition(f.t.Context())
	must(f.t, err)
	return d.PerKey
}

// A canary changes the placement only when the last old process is gone, although partitions reorder
// the election.
func TestPlacement_Canary(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, perKey, func(t *testing.T, f *fleet) {
		first, second := harness.AddClient(f.Cluster), harness.AddClient(f.Cluster)
		f.start(first)
		f.start(second)
		time.Sleep(time.Second)
		f.pool = ""
		f.start(0)
		isolate := func(i int, d time.Duration) {
			f.Isolate(i)
			time.Sleep(d)
			f.Heal()
			time.Sleep(8 * time.Second)
			if !f.usesPerKey() {
				t.Fatalf("the placement changed beside an old process, after %v without node %d", d, i)
			}
		}
		isolate(first, 8*time.Second)
		isolate(second, 8*time.Second)
		f.stop(first)
		isolate(second, 30*time.Second)
		f.Kill(second)
		time.Sleep(80 * time.Second)
		if f.usesPerKey() {
			t.Error("the placement still waits for a dead process")
		}
	})
}

// A set that leaves PerKey keeps no record of its plan.
func TestPerKey_PlanIsRemoved(t *testing.T) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, perKey, func(t *testing.T, f *fleet) {
		old := harness.AddClient(f.Cluster)
		f.start(old)
		time.Sleep(time.Second)
		f.pool = ""
		f.start(0)
		f.fill(150)
		f.stop(old)
		time.Sleep(3 * time.Second)
		listing, err := f.Node(0).ShardAt(1).List(t.Context(), keyspace.TaskPlan("tenants"), nil)
		must(t, err)
		for record, err := range listing.All() {
			t.Fatalf("got the record %q and the error %v, want an empty plan", record.Key, err)
		}
	})
}
