package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A voter is removed only while a majority of the others keeps up, also when nobody has noticed yet
// that one of them is gone: its removal would be the last entry of the group.
//
// See https://github.com/hashicorp/consul/issues/405.
func TestConforming_KeepsMajority(t *testing.T) {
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
			o := n.group(1).owned()
			if o == nil {
				continue
			}
			m := *o.l.members.Load()
			for id := range m.Voters {
				if !o.members.keepsMajority(t.Context(), m, id) {
					t.Errorf("while all are there replica %d could not be removed", id)
				}
			}
			gone := o.l.others()[0]
			for i, other := range nodes {
				if other.ID() == gone.GetNode() {
					net.Isolate(memAddr(i))
				}
			}
			for id := range m.Voters {
				if got, want := o.members.keepsMajority(t.Context(), m, id), id == gone.GetId(); got != want && id != o.l.replica {
					t.Errorf("without replica %d, replica %d: may be removed: %v, want %v", gone.GetId(), id, got, want)
				}
			}
			net.HealAll()
			return
		}
		t.Fatal("nobody owns the shard")
	})
}

// A replica that keeps up is seen to, however much is written meanwhile. Another replica's node does not answer in its place, though it may have the
// address; and a replica whose disk hangs is not what a watch on another node should follow.
func TestOwnership_Follows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		var nodes []*Node
		for i := range 3 {
			nodes = append(nodes, newMachine(t, net).open(t, memAddr(i), func(c *Config) { c.Join, c.Bootstrap, c.Replicas = []string{memAddr(0)}, 3, 3 }))
		}
		awaitReady(t, nodes...)
		time.Sleep(20 * time.Second)
		i := slices.IndexFunc(nodes, func(n *Node) bool { return n.group(1).owned() != nil })
		if i < 0 {
			t.Fatal("nobody owns the shard")
		}
		o := nodes[i].group(1).owned()
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for k := range 20 {
			writers.Go(func() {
				for ctx.Err() == nil {
					_, _ = nodes[i].ShardAt(1).Put(ctx, fmt.Sprint(k), nil, nil) // ends with ctx
				}
			})
		}
		other := o.l.others()[0]
		for range 20 {
			if !o.follows(t.Context(), other.GetId()) {
				t.Error("a replica that keeps up seems not to while others write")
			}
		}
		cancel()
		writers.Wait()
		k := slices.IndexFunc(nodes, func(n *Node) bool { return n.ID() == other.GetNode() })
		g := nodes[k].group(1)
		if got := g.followHere(t.Context(), other.GetId()+1).GetOutcome(); got == wire.Outcome_DONE {
			t.Error("a node answered for a replica that it has not")
		}
		q := &wire.ChangesRequest{}
		if got := g.changesFor(t.Context(), q).GetOutcome(); got != wire.Outcome_DONE {
			t.Errorf("changes from a sound replica: got %v", got)
		}
		nodes[k].disk.stalled.Store(true)
		if got := g.changesFor(t.Context(), q).GetOutcome(); got != wire.Outcome_UNKNOWN {
			t.Errorf("changes from a replica whose disk hangs: got %v, want %v", got, wire.Outcome_UNKNOWN)
		}
	})
}

// An owner looks at its members when its own shard is laid out anew, and not when another one is: with hundreds of shards each change would have all owners read the map.
func TestConforming_WakesForItsOwnShard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap, c.Shards, c.Replicas = 1, 2, 1 })
		awaitReady(t, n)
		time.Sleep(5 * time.Second) // all owners have looked, and would look again after a minute
		first, second := n.group(1).here(), n.group(2).here()
		ofFirst, ofSecond := first.members.Load(), second.members.Load()
		if ofFirst == nil || ofSecond == nil {
			t.Fatal("an owner has not looked at its members")
		}
		if err := (inspector{n}).SetReplicas(t.Context(), 1, n.ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if first.members.Load() == ofFirst {
			t.Error("the owner of the shard that was laid out anew did not look at its members")
		}
		if second.members.Load() != ofSecond {
			t.Error("the owner of another shard looked at its members")
		}
	})
}
