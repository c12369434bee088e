package node

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A new replica that has begun is not deleted when its node has forgotten the layout that says so, in a crash, and the shard's owner has neither heard of that nor added it: it
// could never run again.
func TestGroup_Leave_WantedAfterAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		time.Sleep(time.Second) // the owner has seen that all is as it was laid out, and looks again in a minute, or when it hears of another layout
		g := n.group(1)
		set := g.set.Load().ReplicaSet
		next, err := proto.Marshal(nextSet(set, []string{n.ID(), uuid.NewString()}, &wire.Identity{LaidOut: set.GetGeneration()}))
		if err != nil {
			t.Fatal(err)
		}
		last := proto.Clone(set).(*wire.ReplicaSet)
		last.Generation = 1 << 20
		g.adopt(last) // from now on it takes what it hears for old
		if _, err := n.system().Put(t.Context(), layoutKey(1), next, nil); err != nil {
			t.Fatal(err)
		}
		if err := g.leave(t.Context(), newLocal(g, raft.FirstJoined)); !errors.Is(err, errWanted) {
			t.Errorf("delete a replica that is laid out: got %v, want %v", err, errWanted)
		}
	})
}

// A replica that was deleted and is to run again cannot, and keeps the node from nothing else.
func TestNode_Resume_DeletedReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, memnet.New(memnet.Options{}))
		n := m.open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		g := n.group(1)
		l := g.here()
		g.replica.Store(nil)
		close(l.removed)
		if err := n.disk.host.Stop(g.id); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second) // its ownership has ended
		if err := n.erase(t.Context(), g.id, l.replica, l.machine.Load()); err != nil {
			t.Fatal(err)
		}
		if err := g.join(l.replica); !errors.Is(err, raft.ErrErased) {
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
