package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// tendAgain is the delay before a node retries replicas that do not match the layout.
const tendAgain = 500 * time.Millisecond

// resume restarts the replicas that ran on this node before, even unwanted ones, because their Raft
// groups may need them until they are removed. On the first start, it starts the replicas of the
// bootstrap plan.
func (n *Node) resume(cl *cluster) error {
	replicas, err := n.disk.host.Found()
	if err != nil {
		return fmt.Errorf("find the replicas that ran here: %w", err)
	}
	found := map[int][]uint64{}
	for _, r := range replicas {
		found[int(r.Shard)] = append(found[int(r.Shard)], r.ID)
	}
	founder := false
	for s, g := range cl.groups {
		founding := uint64(0)
		for id, node := range byID(cl.plan.GetSets()[s]) {
			if node == n.ID() {
				founding, founder = id, true
			}
		}
		var id uint64
		known := false
		switch ids := found[s]; {
		case len(ids) > 0:
			// Replicas with smaller IDs were removed, but a crash came before their data was
			// deleted.
			id = slices.Max(ids)
		case founding != 0 && !n.home.id.Started:
			id = founding
		case founding != 0 && g.mine() == founding, slices.Contains(n.home.id.Joined, s):
			id, known = max(founding, g.mine()), true
		default:
			continue
		}
		switch err := n.startReplica(newLocal(g, id), known); {
		case errors.Is(err, raft.ErrErased):
			// Keep starting. The shard can do without this replica, and other shards may need
			// theirs.
			if id == g.mine() {
				n.aside().Error("a replica that was deleted is wanted again, and cannot run", "shard", s, "replica", id)
			}
		case err != nil:
			return err
		}
	}
	if err := n.founding.store(func(h *home) bool {
		was := h.id.Started
		h.id.Started = true
		// Before the bootstrap there was no replica that could be missing.
		h.id.New = h.id.New && !founder
		return !was
	}); err != nil {
		return fmt.Errorf("note that replicas run: %w", err)
	}
	return nil
}

// startReplica starts a local replica of the shard. The flag says whether the replica has run
// before.
func (n *Node) startReplica(l *local, known bool) error {
	g := l.g
	g.replica.Store(l)
	plan, _ := n.founding.current()
	if err := n.disk.host.Start(g.id, l.replica, byID(plan.GetSets()[g.id]), known); err != nil {
		g.replica.Store(nil)
		return err
	}
	// No other node is known, except for those that left permanently.
	if len(n.c.Join) == 0 && len(n.net.known.peersNow()) == 0 && len(g.present()) == 1 {
		n.disk.host.LeadAlone(g.id)
	}
	return nil
}

// tendReplicas reconciles this node's replicas with the layouts until ctx ends.
func (n *Node) tendReplicas(ctx context.Context) {
	cl := n.cluster.Load()
	n.sweep(ctx, cl)
	for {
		changed := cl.changed.next()
		again := never
		for _, g := range leavingLast(cl.groups) {
			if err := g.tend(ctx); err != nil {
				again = tendAgain
				n.aside().Debug("replica is not as it is to be", "shard", g.id, "err", err)
			}
		}
		t := time.NewTimer(again)
		select {
		case <-changed:
		case <-t.C:
		case <-ctx.Done():
		}
		t.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// leavingLast orders the shards so that those with a local replica come last. Removing a replica
// needs an answer from its shard, which may have no owner, and that must not delay a shard that is
// waiting for a new replica.
func leavingLast(groups []*group) []*group {
	var leaving []*group
	first := make([]*group, 0, len(groups))
	for _, g := range groups {
		if g.here() == nil {
			first = append(first, g)
		} else {
			leaving = append(leaving, g)
		}
	}
	return append(first, leaving...)
}

// sweep deletes the data of replicas that are not running. Such a replica was removed from its Raft
// group, or no other would run in its place, and a crash came before its data was deleted.
func (n *Node) sweep(ctx context.Context, cl *cluster) {
	replicas, err := n.disk.host.Found()
	if err != nil && ctx.Err() == nil {
		n.logAside(func() { n.log.Warn("data of former replicas stays", "err", err) })
	}
	for _, r := range replicas {
		if r.Shard >= uint64(len(cl.groups)) {
			continue
		}
		if l := cl.groups[r.Shard].here(); l == nil || l.replica == r.ID {
			continue
		}
		if err := n.erase(ctx, r.Shard, r.ID, nil); err != nil {
			n.logAside(func() { n.log.Warn("data of a former replica stays", "shard", r.Shard, "replica", r.ID, "err", err) })
		}
	}
	failed := n.disk.log.Do(func() error {
		var former []raft.Replica // replicas whose log is already deleted
		err := fsm.Replicas(n.disk.db, func(shard, replica uint64) {
			if g := n.group(int(shard)); g != nil && (g.here() == nil || g.here().replica != replica) {
				former = append(former, raft.Replica{Shard: shard, ID: replica})
			}
		})
		for _, r := range former {
			err = errors.Join(err, fsm.Destroy(n.disk.db, r.Shard, r.ID))
		}
		return err
	})
	if failed != nil {
		n.logAside(func() { n.log.Warn("state of former replicas stays", "err", failed) })
	}
}

// mine returns the ID of the replica that this node should have, or 0 if there is none. A leaving
// replica counts, because it may yet stay. If its data had been deleted, it would restart empty
// under an ID that has already voted.
func (g *group) mine() uint64 {
	for id, node := range wantedIn(g.set.Load().ReplicaSet) {
		if node == g.n.ID() {
			return id
		}
	}
	return 0
}

// tend starts or removes the local replica to match the layout. After an error it must be called
// again.
func (g *group) tend(ctx context.Context) error {
	wanted, l := g.mine(), g.here()
	switch {
	case l == nil && wanted == 0, l != nil && l.replica == wanted:
		return nil
	case l != nil:
		if err := g.leave(ctx, l); err != nil || wanted == 0 {
			return err
		}
	}
	return g.join(wanted)
}

// join starts a replica that will join the Raft group. The replica receives entries once it has
// been added to the group.
func (g *group) join(id uint64) error {
	n := g.n
	l := newLocal(g, id)
	l.added = true
	if err := n.startReplica(l, false); err != nil {
		return err
	}
	n.life.tasks.spawn(func() { l.run(n.life.ctx) }) // Stops when the replica leaves or the node stops.
	n.logAside(func() { n.log.Info("replica joins", "shard", g.id, "replica", id) })
	if err := n.noteJoined(g, true); err != nil {
		n.fail(fmt.Errorf("note that a replica runs: %w", err))
	}
	return nil
}

// noteJoined durably records whether this node must have the data of a replica that joined the
// shard.
func (n *Node) noteJoined(g *group, runs bool) error {
	return n.founding.store(func(h *home) bool {
		s := int(g.id)
		if slices.Contains(h.id.Joined, s) == runs {
			return false
		}
		joined := slices.DeleteFunc(slices.Clone(h.id.Joined), func(x int) bool { return x == s })
		if runs {
			joined = append(joined, s)
		}
		h.id.Joined = joined
		return true
	})
}

// Reasons why a replica is not removed yet.
var (
	errMember = errors.New("the replica is a member still")
	errWanted = errors.New("the replica is laid out, of which this node had not heard")
)

// unwanted returns nil if the owner of the system shard confirms that the replica is not in the
// layout. The check is needed because a deleted replica can never run again. This node's stored
// layout may be older than the one it followed before a crash, and the shard's owner may be just as
// outdated.
func (g *group) unwanted(ctx context.Context, replica uint64) error {
	ctx, cancel := context.WithTimeout(ctx, g.n.attemptTime())
	defer cancel()
	set, err := g.layoutNow(ctx)
	if err != nil {
		return err
	}
	if wantedIn(set)[replica] != "" {
		g.n.learned(g, set)
		return errWanted
	}
	return nil
}

// leave stops the local replica and deletes its data, once a majority of the Raft group knows that
// the replica was removed. Until then the replica may be needed.
func (g *group) leave(ctx context.Context, l *local) error {
	n := g.n
	if err := g.unwanted(ctx, l.replica); err != nil {
		return err
	}
	// Keep the timeout short. The call is retried, and other local replicas may be waiting.
	actx, cancel := context.WithTimeout(ctx, n.attemptTime())
	defer cancel()
	q := &wire.OwnerRequest{Ask: &wire.OwnerRequest_Belongs{Belongs: &wire.Belongs{Replica: l.replica}}}
	reply, _, err := g.ask(actx, "find members", q)
	switch {
	case err != nil:
		return err
	case reply.GetBelonging().GetMember():
		return errMember
	}
	g.replica.CompareAndSwap(l, nil)
	close(l.removed)
	g.feed.all(0, 0) // Watches that waited for the local replica now ask other nodes.
	if err := n.disk.host.Stop(g.id); err != nil {
		return err
	}
	// From here on, the next start tolerates that the replica's data is missing.
	if err := errors.Join(n.noteJoined(g, false), n.keepLayout()); err != nil {
		n.fail(fmt.Errorf("note that a replica has left: %w", err))
		return err
	}
	if err := n.erase(ctx, g.id, l.replica, l.machine.Load()); err != nil {
		// Stops when the data is deleted or the node stops. In that case the next start deletes it.
		n.life.tasks.spawn(func() {
			// Back off, because an attempt may block all shards on this node.
			for pause := eraseAgain; sleep(n.life.ctx, pause) && n.erase(n.life.ctx, g.id, l.replica, l.machine.Load()) != nil; {
				pause = min(2*pause, time.Hour)
			}
		})
		return err
	}
	return nil
}

// eraseAgain is the first delay after a failure to delete a replica's data.
const eraseAgain = 10 * time.Second

// erase deletes the data of a replica that was removed from its Raft group and is not running. The
// argument m is its state machine, or nil if this process never opened one. The state machine is
// closed before its state is deleted, because dragonboat closes it only some time after its last
// use, and its deferred writes must not land after the deletion.
func (n *Node) erase(ctx context.Context, shard, replica uint64, m *fsm.Machine) error {
	if err := n.disk.host.Erase(ctx, shard, replica); err != nil {
		return fmt.Errorf("delete log of shard %d: %w", shard, err)
	}
	if err := n.disk.log.Do(func() error {
		if m != nil {
			_ = m.Close() // Close never fails.
		}
		return fsm.Destroy(n.disk.db, shard, replica)
	}); err != nil {
		return err
	}
	n.logAside(func() { n.log.Info("replica left", "shard", shard, "replica", replica) })
	return nil
}

// belongs reports whether a replica is or will be a member of the Raft group. If ok is false, the
// answer is unknown.
//
// Before it answers no, it commits one more entry. A majority of the remaining replicas then has
// that entry, and has learned with it that everything earlier is committed, including the removal.
// If only this node knew of the removal and were lost, the others would keep counting the vote of a
// deleted replica and might lose quorum.
func (o *ownership) belongs(ctx context.Context, replica uint64) (member, ok bool) {
	g, term := o.l.g, o.term.Load()
	m, err := g.n.disk.host.Members(ctx, g.id, g.n.c.ElectionTimeout)
	if err != nil || m.Has(replica) || g.nodeWanted(replica) {
		return true, err == nil
	}
	_, err = o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
	// Another leader may have sent the entry before it knew that the removal was committed.
	return false, err == nil && owner.Leads(o.l.view(), term)
}

// nodeWanted reports whether the replica is in the layout, and so is or will become a member.
func (g *group) nodeWanted(replica uint64) bool { return byID(g.set.Load().ReplicaSet)[replica] != "" }
