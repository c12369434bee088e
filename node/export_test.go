package node

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Contexts counts the contexts that hang on this node's implicit session with the shard.
func Contexts(n *Node, shard int) int {
	m := &n.group(shard).sessions
	m.mu.Lock()
	s := m.current
	m.mu.Unlock()
	if s == nil {
		return 0
	}
	s.hold.mu.Lock()
	defer s.hold.mu.Unlock()
	return len(s.hold.ctxs)
}

// Holds counts the grants that hang on this node's implicit session with the shard.
func Holds(n *Node, shard int) int {
	m := &n.group(shard).sessions
	m.mu.Lock()
	s := m.current
	m.mu.Unlock()
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.holds)
}

// Returning counts what n is giving back in the background.
func Returning(n *Node) (count int64) {
	for _, g := range n.cluster.Load().groups {
		count += g.returns.Load()
	}
	return count
}

// Occupy has every release of the run wait until free is called.
func Occupy(r *Run) (free func()) {
	_ = r.turn.take(context.Background())
	return r.turn.leave
}

// HandOver makes n, which owns the shard, hand it over to another node, as it does to balance.
func HandOver(n *Node, shard int, to string) {
	g := n.group(shard)
	if o := g.owned(); o != nil {
		_ = o.handOver(n.life.ctx, g.replicaOn(to))
	}
}

// Depose makes n, which leads the shard's Raft group, give the leadership to another node without a release: the next owner waits for the
// lease.
func Depose(n *Node, shard int, to string) {
	g := n.group(shard)
	_ = n.disk.host.Transfer(g.id, g.replicaOn(to))
}

// Reopen has the node hear once more that its replica of the shard was opened.
func Reopen(n *Node, shard int) {
	l := n.group(shard).here()
	l.Opened(l.machine.Load())
}

// Waited counts the prefixes of the shard's records that somebody waits for here.
func Waited(n *Node, shard int) int {
	f := &n.group(shard).feed
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.m) + len(f.lengths)
}

// Settled is what env.Inspector promises.
func Settled(n *Node) bool { return inspector{n}.Settled() }

// Voters are the nodes whose replicas of the shard may lead, as n knows, which has one.
func Voters(n *Node, shard int) (nodes []string) {
	for _, r := range n.group(shard).here().voters() {
		nodes = append(nodes, r.GetNode())
	}
	return nodes
}

// Voting counts the replicas of the shard that vote, laid out or not, as n knows, which has one.
func Voting(n *Node, shard int) int { return len(n.group(shard).here().voting()) }

// Votes says whether the node with that UUID has a replica of the shard that votes, as n's own replica has applied.
func Votes(n *Node, shard int, id string) bool {
	for _, node := range n.disk.host.Voters(uint64(shard)) {
		if node == id {
			return true
		}
	}
	return false
}

// LayOut lays the shard, whose members are as they were laid out, out on other nodes, as the owner of the shard map does.
func LayOut(ctx context.Context, n *Node, shard int, nodes ...string) error {
	g := n.group(shard)
	old := g.set.Load().ReplicaSet
	b, err := proto.Marshal(nextSet(old, nodes, &wire.Identity{LaidOut: old.GetGeneration()}))
	if err != nil {
		return err
	}
	_, err = n.system().Put(ctx, layoutKey(g.id), b, nil)
	return err
}

// ReadStale reads as a view by Stale does, from n's replica of the shard.
func ReadStale(n *Node, shard int, max time.Duration, read func()) bool {
	return n.group(shard).stale(n.life.ctx, max, func(*fsm.Machine) bool {
		read()
		return true
	})
}

// Refresh has n's replica of the shard apply all that is committed, as a stale read does that finds it too old.
func Refresh(n *Node, shard int) bool { return n.group(shard).here().refresh(n.life.ctx) }

// Here says whether n runs a replica of the shard, which may have nothing yet.
func Here(n *Node, shard int) bool {
	l := n.group(shard).here()
	return l != nil && l.machine.Load() != nil
}

// Replicas names the shards of which the node has a log or a state on its disk, with those that must be there at its next start.
func Replicas(n *Node) (found []string) {
	logs, _ := n.disk.host.Found()
	for _, r := range logs {
		found = append(found, fmt.Sprint("log of shard ", r.Shard))
	}
	_ = fsm.Replicas(n.disk.db, func(shard, _ uint64) { found = append(found, fmt.Sprint("state of shard ", shard)) })
	for _, shard := range n.home.id.Joined {
		found = append(found, fmt.Sprint("note of shard ", shard))
	}
	return found
}

// Queued counts the operations that the shard's owner, n, remembers the age of.
func Queued(n *Node, shard int) (count int) {
	a := &n.group(shard).owned().ages
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, of := range a.m {
		count += len(of)
	}
	return count
}

// Kept counts the records of completed jobs that the last ownership of this node has to forget.
func Kept(n *Node, shard int) int {
	k := &n.group(shard).here().own.Load().keeps
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.due)
}

// PutLater has n ask the shard's owner for a Put that has a field of some later version.
func PutLater(ctx context.Context, n *Node, shard int) error {
	put := &fsmpb.Put{Key: []byte("k")}
	put.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
	res, err := n.group(shard).call(ctx, "put", &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: put}})
	_, err = checked("put", res, err)
	return err
}

// System is the shard that has the shard map, as the node itself watches it.
func System(n *Node) *Shard { return n.system() }

// FillNetwork takes all the room that large entries of n's shards have on the network. It returns a function that gives it back.
func FillNetwork(n *Node) (free func()) {
	_ = n.net.large.Acquire(n.life.ctx, largeOnTheWay)
	return func() { n.net.large.Release(largeOnTheWay) }
}

// Cool has the sessions with the shard, which n owns, renewed through the log the next time, as after a change of owner.
func Cool(n *Node, shard int) {
	r := &n.group(shard).owned().renewal
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.m {
		s.Hot = false
	}
}

// UseNumbers begins and ends as many operations of the node's session with the shard as may follow one that is not answered.
func UseNumbers(n *Node, shard int) error {
	x, err := n.group(shard).sessions.get(n.life.ctx)
	for range maxOpen - 1 {
		var seq uint64
		if err == nil {
			seq, _, err = x.seqs.begin(n.life.ctx)
		}
		if err != nil {
			return err
		}
		x.seqs.finish(seq)
	}
	return nil
}
