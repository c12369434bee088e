package node

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Tests outside this package reach the inspector through env, so Node needs no exported method.
func init() { env.InspectorOf = func(n any) env.Inspector { return inspector{n.(*Node)} } }

// inspector implements env.Inspector, which documents its methods.
type inspector struct{ n *Node }

func (i inspector) Applied(shard int) (index uint64, ok bool) {
	m := i.machine(shard)
	if m == nil {
		return 0, false
	}
	return m.Applied(), true
}

func (i inspector) Hash(shard int) (hash uint64, ok bool) {
	m := i.machine(shard)
	if m == nil || !i.n.life.calls.enter() { // The store must not be used while it is closing.
		return 0, false
	}
	defer i.n.life.calls.leave()
	// Flush first, because Hash would otherwise write by itself and block in a database that has
	// failed.
	if i.n.disk.log.Do(m.Flush) != nil {
		return 0, false
	}
	hash, err := m.Hash()
	return hash, err == nil
}

// machine returns the state machine of the shard's local replica, or nil if none is running.
func (i inspector) machine(shard int) *fsm.Machine {
	g := i.n.group(shard)
	if g == nil || g.here() == nil {
		return nil
	}
	return g.here().machine.Load()
}

func (i inspector) Leads(shard int) (leads bool, term uint64) {
	g := i.n.group(shard)
	if g == nil || g.here() == nil {
		return false, 0
	}
	v := g.here().view()
	return v.Self, v.Term
}

func (i inspector) Transfer(shard int, node string) error {
	g := i.n.group(shard)
	return i.n.disk.host.Transfer(g.id, g.replicaOn(node))
}

func (i inspector) Propose(ctx context.Context, shard int, entry []byte) error {
	return i.n.disk.host.Propose(ctx, i.n.group(shard).id, entry, i.n.c.ElectionTimeout)
}

func (i inspector) Scan() error {
	if !i.n.life.calls.enter() {
		return nil
	}
	defer i.n.life.calls.leave()
	return scan(i.n.disk.db)
}

func (i inspector) HasReplica(shard int) bool {
	l := i.n.group(shard).here()
	return l != nil && l.machine.Load() != nil
}

func (i inspector) Voters(shard int) (nodes []string) {
	for _, r := range i.n.group(shard).here().voters() {
		nodes = append(nodes, r.GetNode())
	}
	return nodes
}

func (i inspector) VoterCount(shard int) int { return len(i.n.group(shard).here().voting()) }

func (i inspector) IsVoter(shard int, id string) bool {
	for _, node := range i.n.disk.host.Voters(uint64(shard)) {
		if node == id {
			return true
		}
	}
	return false
}

func (i inspector) SetReplicas(ctx context.Context, shard int, nodes ...string) error {
	g := i.n.group(shard)
	old := g.set.Load().ReplicaSet
	b, err := proto.Marshal(nextSet(old, nodes, &wire.Identity{LaidOut: old.GetGeneration()}))
	if err != nil {
		return err
	}
	_, err = i.n.system().Put(ctx, layoutKey(g.id), b, nil)
	return err
}

func (i inspector) Reopen(shard int) {
	l := i.n.group(shard).here()
	l.Opened(l.machine.Load())
}

func (i inspector) ReadStale(shard int, maxAge time.Duration, read func()) bool {
	return i.n.group(shard).stale(i.n.life.ctx, maxAge, func(*fsm.Machine) bool {
		read()
		return true
	})
}

func (i inspector) Refresh(shard int) bool { return i.n.group(shard).here().refresh(i.n.life.ctx) }

func (i inspector) StoredReplicas() (found []string) {
	logs, _ := i.n.disk.host.Found()
	for _, r := range logs {
		found = append(found, fmt.Sprint("log of shard ", r.Shard))
	}
	_ = fsm.Replicas(i.n.disk.db, func(shard, _ uint64) { found = append(found, fmt.Sprint("state of shard ", shard)) })
	for _, shard := range i.n.home.id.Joined {
		found = append(found, fmt.Sprint("note of shard ", shard))
	}
	return found
}
