package locks_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func putKey(ctx context.Context, s *node.Shard) error {
	_, err := s.Put(ctx, "k", nil, nil)
	return err
}

// A hold has one Shard, which writes while the hold lasts. A plain handle writes after the release.
func TestHold_Shard(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).Shard("acme")
		for _, kind := range harness.HoldKinds() {
			h, err := kind.Acquire(t.Context(), s, kind.Name)
			if err != nil {
				t.Fatalf("%s: %v", kind.Name, err)
			}
			ctx := h.Context(t.Context())
			if holder, ok := h.Hold.(withShard); ok {
				if first := holder.Shard(); first != holder.Shard() || first.ID() != s.ID() {
					t.Errorf("%s: got different handles or shard %d, want one handle of shard %d", kind.Name, first.ID(), s.ID())
				}
				harness.WantErr(t, "a write under a "+kind.Name, putKey(ctx, holder.Shard()), nil)
			} else if kind.Name != "Session" {
				t.Errorf("%s has no Shard", kind.Name)
			}
			harness.WantErr(t, "the release of a "+kind.Name, h.Release(ctx), nil)
			harness.WantErr(t, "a last write after a "+kind.Name, putKey(context.WithoutCancel(ctx), s), nil)
		}
		first, _ := s.Owned()
		if second, _ := s.Owned(); first.Shard() != second.Shard() {
			t.Error("one ownership has two handles, want one, so that it can be the key of a map")
		}
		for _, zero := range []withShard{&node.Lock{}, &node.Permit{}, &node.Leadership{}, &node.Run{}} {
			if got := zero.Shard(); got != nil {
				t.Errorf("the Shard of a zero %T: got %v, want nil", zero, got)
			}
		}
	})
}

// A lock's Shard keeps the guards of the view through which the lock was acquired.
func TestLock_Shard_KeepsTheViewsGuards(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		outer := harness.MustLock(t, s, "outer")
		guarded := harness.MustLock(t, s.Guarded(outer), "guarded")
		independent := harness.MustLock(t, outer.Shard(), "independent")
		harness.WantErr(t, "a write under both locks", putKey(t.Context(), guarded.Shard()), nil)
		harness.WantErr(t, "unlock", outer.Unlock(t.Context()), nil)
		harness.WantErr(t, "a write under the guarded lock", putKey(t.Context(), guarded.Shard()), node.ErrFenced)
		harness.WantErr(t, "a write under the independent lock", putKey(t.Context(), independent.Shard()), nil)
	})
}

// A job and a lock that were acquired through an ownership's Shard outlast the ownership.
func TestOwnership_Shard_AcquisitionsOutlastIt(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		former := c.AwaitOwner(1)
		o, _ := c.Node(former).ShardAt(1).Owned()
		lock := harness.LockFor(t, o.Shard(), "lock", time.Minute)
		_, err := o.Shard().RunOnce(t.Context(), "welcome", &node.JobOptions{TTL: time.Minute}, func(ctx context.Context, run *node.Run) ([]byte, error) {
			c.Isolate(former)
			time.Sleep(8 * time.Second)
			c.Heal()
			harness.WantErr(t, "a write under the ownership", putKey(ctx, o.Shard()), node.ErrFenced)
			return nil, putKey(ctx, run.Shard())
		})
		harness.WantErr(t, "the job", err, nil)
		harness.WantErr(t, "a write under the lock", putKey(t.Context(), lock.Shard()), nil)
	})
}

// A write through a hold's Shard allocates no more than a write through a guarded view that exists already.
func TestLock_Shard_Cost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // Allocations cannot be counted in a parallel test.
		c := nodetest.New(t, 1, nil)
		c.AwaitSettled()
		s := c.Node(0).ShardAt(1)
		lock := harness.MustLock(t, s, "lock")
		// An ended context stops a write after its guards are assembled, and before the noise of Raft.
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		cost := func(view func() *node.Shard) float64 {
			return testing.AllocsPerRun(1000, func() { _ = putKey(ctx, view()) })
		}
		guarded, twice := s.Guarded(lock), lock.Shard().Guarded(lock)
		want := cost(func() *node.Shard { return guarded })
		for name, view := range map[string]func() *node.Shard{"Shard()": lock.Shard, "Shard().Guarded(lock)": func() *node.Shard { return twice }} {
			// The race detector makes pools drop values at random.
			if got := cost(view); got > want+harness.UnderRace(0.0, 1) {
				t.Errorf("a write through lock.%s: got %v allocations, want at most %v", name, got, want)
			}
		}
	})
}
