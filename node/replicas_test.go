package node

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node/internal/cluster/planner"
	"github.com/oarlock/oarlock/node/internal/cluster/reconcile"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A new replica is not deleted while the shard map lists it, even if neither its node nor the owner
// knows that layout. A deleted replica could never run again.
func TestReconciler_RemoveReplica_WantedAfterAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		time.Sleep(time.Second) // the owner has seen that all is as it was laid out, and looks again in a minute, or when it hears of another layout
		g := n.shardParts(1)
		set := g.local.Layout()
		next, err := proto.Marshal(planner.NextLayout(set, []string{n.ID(), uuid.NewString()}, &wire.Identity{LaidOut: set.GetGeneration()}))
		if err != nil {
			t.Fatal(err)
		}
		last := proto.Clone(set).(*wire.ReplicaSet)
		last.Generation = 1 << 20
		cl := n.cluster.Load()
		cl.Learn(g.local.Shard, last) // from now on it takes what it hears for old
		time.Sleep(time.Second)       // the owner is idle again
		if _, err := n.systemShard().Put(t.Context(), topology.LayoutKey(1), next, nil); err != nil {
			t.Fatal(err)
		}
		if err := cl.reconciler.RemoveReplica(t.Context(), g.local, &shard.Replica{ID: raft.FirstJoined}); !errors.Is(err, reconcile.ErrStillInLayout) {
			t.Errorf("delete a replica that is laid out: got %v, want %v", err, reconcile.ErrStillInLayout)
		}
	})
}

// A deleted replica cannot be started again, and the rest of the node keeps working.
func TestReconciler_Resume_DeletedReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, memnet.New(memnet.Options{}))
		n := m.open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		g := n.shardParts(1)
		rep := g.local.Replica()
		reconciler := n.cluster.Load().reconciler
		if err := g.local.StopReplica(rep); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second) // its ownership has ended
		if err := reconciler.EraseReplica(t.Context(), g.local.ID, rep.ID); err != nil {
			t.Fatal(err)
		}
		if err := reconciler.AddReplica(g.local, rep.ID); !errors.Is(err, raft.ErrErased) {
			t.Errorf("start a replica that was deleted: got %v, want %v", err, raft.ErrErased)
		}
		mustClose(t, n)
		n = m.open(t, memAddr(0), nil)
		time.Sleep(10 * time.Second)
		if s := n.Status(); s.State != StateRunning || !s.Shards[0].Owned {
			t.Errorf("after a restart: state %v, %s, want that it runs, and owns the system shard", s.State, s.Err)
		}
	})
}
