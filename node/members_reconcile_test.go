//go:build integration

package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A voter is removed only if a majority of the other voters keeps up, even before gossip detects a
// failure. Otherwise the removal would be the group's last entry.
//
// See https://github.com/hashicorp/consul/issues/405.
func TestMembers_KeepsMajority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{})
		var nodes []*Node
		for i := range 3 {
			nodes = append(nodes, newMachine(t, net).open(t, memAddr(i), func(c *Config) { c.Join, c.Bootstrap, c.Replicas = []string{memAddr(0)}, 3, 3 }))
		}
		awaitReady(t, nodes...)
		time.Sleep(20 * time.Second)
		for _, n := range nodes {
			o := n.shardParts(1).local.Owned()
			if o == nil {
				continue
			}
			m, members := *o.Replica().Members.Load(), n.cluster.Load().reconciler.Members(o)
			for id := range m.Voters {
				if !members.HasQuorumWithout(t.Context(), m, id) {
					t.Errorf("while all are there replica %d could not be removed", id)
				}
			}
			gone := otherVoter(o)
			for i, other := range nodes {
				if other.ID() == gone.GetNode() {
					net.Isolate(memAddr(i))
				}
			}
			for id := range m.Voters {
				if got, want := members.HasQuorumWithout(t.Context(), m, id), id == gone.GetId(); got != want && id != o.Replica().ID {
					t.Errorf("without replica %d, replica %d: may be removed: %v, want %v", gone.GetId(), id, got, want)
				}
			}
			net.HealAll()
			return
		}
		t.Fatal("nobody owns the shard")
	})
}

// A follower that keeps up is recognized under write load. A node does not answer for a replica
// that it lacks, and a replica with a stalled disk is not a source for remote watches.
func TestOwnership_Follows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		var nodes []*Node
		var hangs [3]atomic.Bool
		recovers := make(chan struct{})
		defer close(recovers)
		for i := range 3 {
			m := newMachine(t, net)
			m.fs = errorfs.Wrap(m.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if hangs[i].Load() && strings.Contains(op.Path, datadir.IdentityFile) {
					<-recovers
				}
				return nil
			}))
			nodes = append(nodes, m.open(t, memAddr(i), func(c *Config) { c.Join, c.Bootstrap, c.Replicas = []string{memAddr(0)}, 3, 3 }))
		}
		awaitReady(t, nodes...)
		time.Sleep(20 * time.Second)
		i := slices.IndexFunc(nodes, func(n *Node) bool { return n.shardParts(1).local.Owned() != nil })
		if i < 0 {
			t.Fatal("nobody owns the shard")
		}
		o := nodes[i].shardParts(1).local.Owned()
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for k := range 20 {
			writers.Go(func() {
				for ctx.Err() == nil {
					_, _ = nodes[i].ShardAt(1).Put(ctx, fmt.Sprint(k), nil, nil) // ends with ctx
				}
			})
		}
		other := otherVoter(o)
		for range 20 {
			if !o.Follows(t.Context(), other.GetId()) {
				t.Error("a replica that keeps up seems not to while others write")
			}
		}
		cancel()
		writers.Wait()
		k := slices.IndexFunc(nodes, func(n *Node) bool { return n.ID() == other.GetNode() })
		g := nodes[k].shardParts(1)
		if got := g.local.Follow(t.Context(), &wire.FollowRequest{Replica: other.GetId() + 1}).GetOutcome(); got == wire.Outcome_DONE {
			t.Error("a node answered for a replica that it has not")
		}
		q := &wire.ChangesRequest{}
		if got := g.feed.Handle(t.Context(), q).GetOutcome(); got != wire.Outcome_DONE {
			t.Errorf("changes from a sound replica: got %v", got)
		}
		hangs[k].Store(true)
		go func() { _ = nodes[k].dir.Update(func(*datadir.State) bool { return true }) }() // returns when the disk recovers
		time.Sleep(2 * nodes[k].cfg.StallTimeout)
		if got := g.feed.Handle(t.Context(), q).GetOutcome(); got != wire.Outcome_UNKNOWN {
			t.Errorf("changes from a replica whose disk hangs: got %v, want %v", got, wire.Outcome_UNKNOWN)
		}
	})
}

// An owner checks its members when its own shard's layout changes, but not for other shards.
// Otherwise every change would make all owners read the shard map.
func TestMembers_WakesForItsOwnShard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap, c.Shards, c.Replicas = 1, 2, 1 })
		awaitReady(t, n)
		time.Sleep(5 * time.Second) // all owners have looked, and would look again after a minute
		first, second := n.shardParts(1).local.Replica(), n.shardParts(2).local.Replica()
		ofFirst, ofSecond := first.Members.Load(), second.Members.Load()
		if ofFirst == nil || ofSecond == nil {
			t.Fatal("an owner has not looked at its members")
		}
		if err := (inspector{n}).SetReplicas(t.Context(), 1, n.ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if first.Members.Load() == ofFirst {
			t.Error("the owner of the shard that was laid out anew did not look at its members")
		}
		if second.Members.Load() != ofSecond {
			t.Error("the owner of another shard looked at its members")
		}
	})
}

// otherVoter returns a voting replica of the shard that is not the owner's.
func otherVoter(o *shard.Ownership) *wire.Replica {
	voters := o.Replica().Voters()
	return voters[slices.IndexFunc(voters, func(r *wire.Replica) bool { return r.GetId() != o.Replica().ID })]
}
