package node

import (
	"context"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/env"
)

// inspector is what tests see of a node's inside.
type inspector struct{ n *Node }

// Applied is what env.Inspector promises.
func (i inspector) Applied(shard int) (index uint64, ok bool) {
	m := i.machine(shard)
	if m == nil {
		return 0, false
	}
	return m.Applied(), true
}

// Hash is what env.Inspector promises.
func (i inspector) Hash(shard int) (hash uint64, ok bool) {
	m := i.machine(shard)
	if m == nil || !i.n.life.calls.enter() { // nobody may call a store that is being closed
		return 0, false
	}
	defer i.n.life.calls.leave()
	if i.n.disk.log.Do(m.Flush) != nil { // Hash would write by itself, and stay in a database that has failed
		return 0, false
	}
	hash, err := m.Hash()
	return hash, err == nil
}

// machine is the state machine of the shard's replica here, nil where none runs.
func (i inspector) machine(shard int) *fsm.Machine {
	g := i.n.group(shard)
	if g == nil || g.here() == nil {
		return nil
	}
	return g.here().machine.Load()
}

// Leads is what env.Inspector promises.
func (i inspector) Leads(shard int) (leads bool, term uint64) {
	g := i.n.group(shard)
	if g == nil || g.here() == nil {
		return false, 0
	}
	v := g.here().view()
	return v.Self, v.Term
}

// Transfer is what env.Inspector promises.
func (i inspector) Transfer(shard int, node string) error {
	g := i.n.group(shard)
	return i.n.disk.host.Transfer(g.id, g.replicaOn(node))
}

// Propose is what env.Inspector promises.
func (i inspector) Propose(ctx context.Context, shard int, entry []byte) error {
	return i.n.disk.host.Propose(ctx, i.n.group(shard).id, entry, i.n.c.ElectionTimeout)
}

// Sessions is what env.Inspector promises.
func (i inspector) Sessions() []env.Session {
	r := i.n.renewer
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]env.Session, 0, len(r.sessions))
	for s := range r.sessions {
		x := env.Session{Shard: int(s.g.id), Token: uint64(s.id()), TTL: s.ttl, Trusted: s.hold.check() == nil}
		s.mu.Lock() // after the check: a renewal that comes between the two makes the session younger
		x.Renewed = s.renewed
		s.mu.Unlock()
		all = append(all, x)
	}
	return all
}

// Scan is what env.Inspector promises.
func (i inspector) Scan() error {
	if !i.n.life.calls.enter() {
		return nil
	}
	defer i.n.life.calls.leave()
	return scan(i.n.disk.db)
}

// Settled is what env.Inspector promises.
func (i inspector) Settled() bool {
	n, cl := i.n, i.n.cluster.Load()
	if cl == nil {
		return true
	}
	for _, g := range cl.groups {
		if g.owned() == nil {
			continue
		}
		var seats []seat
		for _, r := range g.here().voters() {
			if id := r.GetNode(); id == n.ID() {
				seats = append(seats, n.mySeat(g))
			} else if n.alive(id) {
				seats = append(seats, n.seatOf(g, id))
			}
		}
		if choose(seats, n.ID()) != n.ID() {
			return false
		}
	}
	return true
}
