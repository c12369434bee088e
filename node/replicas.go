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

// tendAgain is after how long a node looks again at replicas that are not as they are to be.
const tendAgain = 500 * time.Millisecond

// resume starts the replicas that ran here before, wanted or not: the group may need them until it has removed them. On the first start those of the
// founding plan begin.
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
			id = slices.Max(ids) // smaller ones were removed, and a crash came before their data was
		case founding != 0 && !n.home.id.Started:
			id = founding
		case founding != 0 && g.mine() == founding, slices.Contains(n.home.id.Joined, s):
			id, known = max(founding, g.mine()), true
		default:
			continue
		}
		switch err := n.startReplica(newLocal(g, id), known); {
		case errors.Is(err, raft.ErrErased): // the others do without it, and may need those of other shards here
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
		h.id.New = h.id.New && !founder // before the cluster there was no replica that could be missing
		return !was
	}); err != nil {
		return fmt.Errorf("note that replicas run: %w", err)
	}
	return nil
}

// startReplica begins to run a replica of the shard here. known says that it ran before.
func (n *Node) startReplica(l *local, known bool) error {
	g := l.g
	g.replica.Store(l)
	plan, _ := n.founding.current()
	if err := n.disk.host.Start(g.id, l.replica, byID(plan.GetSets()[g.id]), known); err != nil {
		g.replica.Store(nil)
		return err
	}
	if len(n.c.Join) == 0 && len(n.net.known.peersNow()) == 0 && len(g.present()) == 1 { // no other node is known, but for those that left for good
		n.disk.host.LeadAlone(g.id)
	}
	return nil
}

// tendReplicas makes this node's replicas those that are laid out, until ctx ends.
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

// leavingLast orders shards so that those with a replica here come last: to end one takes an answer of the group, which may have no owner, and a group
// that waits for its new replica is not to wait for that.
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

// sweep deletes the data of replicas that do not run. Each was removed from its group, or no other would run in its place, and a crash came before it
// was deleted.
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
		var former []raft.Replica // whose log is gone already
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

// mine is the replica that this node is to have, 0 if none. One that leaves counts: it may stay, and if its data were deleted meanwhile it would begin anew under an id
// that has voted.
func (g *group) mine() uint64 {
	for id, node := range wantedIn(g.set.Load().ReplicaSet) {
		if node == g.n.ID() {
			return id
		}
	}
	return 0
}

// tend begins, or ends, a replica here. An error says that it is to be called again.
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

// join begins to run a replica that is to join the group. It hears from the group once it was added.
func (g *group) join(id uint64) error {
	n := g.n
	l := newLocal(g, id)
	l.added = true
	if err := n.startReplica(l, false); err != nil {
		return err
	}
	n.life.tasks.spawn(func() { l.run(n.life.ctx) }) // stops when the replica leaves, or with the node
	n.logAside(func() { n.log.Info("replica joins", "shard", g.id, "replica", id) })
	if err := n.noteJoined(g, true); err != nil {
		n.fail(fmt.Errorf("note that a replica runs: %w", err))
	}
	return nil
}

// noteJoined notes whether a replica that joined must have its data here.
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

// Why a replica stays.
var (
	errMember = errors.New("the replica is a member still")
	errWanted = errors.New("the replica is laid out, of which this node had not heard")
)

// unwanted returns nil if the replica is not laid out, as the owner of the system shard says. What this node has stored may be older than what it followed before a crash, and
// the shard's owner may have heard no more; and a replica that was deleted can never run again.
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

// leave ends the replica here and deletes its data, once the group, as a majority says, has removed it: until then it may be needed.
func (g *group) leave(ctx context.Context, l *local) error {
	n := g.n
	if err := g.unwanted(ctx, l.replica); err != nil {
		return err
	}
	actx, cancel := context.WithTimeout(ctx, n.attemptTime()) // it is tried again, and other replicas here may wait for their turn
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
	g.feed.all(0, 0) // who waited for what is applied here asks others now
	if err := n.disk.host.Stop(g.id); err != nil {
		return err
	}
	if err := errors.Join(n.noteJoined(g, false), n.keepLayout()); err != nil { // the next start may miss the replica's data
		n.fail(fmt.Errorf("note that a replica has left: %w", err))
		return err
	}
	if err := n.erase(ctx, g.id, l.replica, l.machine.Load()); err != nil {
		n.life.tasks.spawn(func() { // stops when it is deleted, or with the node, whose next start deletes it
			for pause := eraseAgain; sleep(n.life.ctx, pause) && n.erase(n.life.ctx, g.id, l.replica, l.machine.Load()) != nil; { // an attempt may hold up all shards here
				pause = min(2*pause, time.Hour)
			}
		})
		return err
	}
	return nil
}

// eraseAgain is the first pause after data of a replica could not be deleted.
const eraseAgain = 10 * time.Second

// erase deletes the data of a replica that was removed from its group and does not run. m is its state machine, nil if this process has had none: the Raft library closes that some time
// after it has stopped using it, and what it has put off must not be written behind the deletion.
func (n *Node) erase(ctx context.Context, shard, replica uint64, m *fsm.Machine) error {
	if err := n.disk.host.Erase(ctx, shard, replica); err != nil {
		return fmt.Errorf("delete log of shard %d: %w", shard, err)
	}
	if err := n.disk.log.Do(func() error {
		if m != nil {
			_ = m.Close() // it never fails
		}
		return fsm.Destroy(n.disk.db, shard, replica)
	}); err != nil {
		return err
	}
	n.logAside(func() { n.log.Info("replica left", "shard", shard, "replica", replica) })
	return nil
}

// belongs answers whether a replica is a member, or will be one. ok is false if it is not known. Before it says no it has one more entry committed: a
// majority of the others has that one then, and was told with it that all before it is committed, the removal too. If this node alone knew of the removal, and was lost, the
// others would go on counting the vote of a replica that is gone, and might have no majority any more.
func (o *ownership) belongs(ctx context.Context, replica uint64) (member, ok bool) {
	g, term := o.l.g, o.term.Load()
	m, err := g.n.disk.host.Members(ctx, g.id, g.n.c.ElectionTimeout)
	if err != nil || m.Has(replica) || g.nodeWanted(replica) {
		return true, err == nil
	}
	_, err = o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
	return false, err == nil && owner.Leads(o.l.view(), term) // another leader may send the entry before it knows that the removal is committed
}

// nodeWanted says whether the replica is laid out, and so will be a member if it is none yet.
func (g *group) nodeWanted(replica uint64) bool { return byID(g.set.Load().ReplicaSet)[replica] != "" }
