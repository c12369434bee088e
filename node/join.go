package node

import (
	"fmt"

	sm "github.com/lni/dragonboat/v4/statemachine"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/raftlog"
	"github.com/oarlock/oarlock/node/internal/raftnet"
	"github.com/oarlock/oarlock/node/internal/replica"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// join makes this node part of the plan's cluster. It starts the node's replicas and everything
// that depends on them.
func (n *Node) join(plan *wire.Plan) error {
	cl := &cluster{plan: plan}
	for s, set := range plan.GetSets() {
		var newer *wire.ReplicaSet
		if l := plan.GetLayout(); s < len(l) {
			newer = l[s]
		}
		cl.groups = append(cl.groups, newGroup(n, uint64(s), set, newer))
	}
	cl.list()
	if err := n.bindState(plan.GetCluster()); err != nil {
		return err
	}
	log := raftlog.New(raftlog.Config{DB: n.disk.db, Guard: n.disk.log, Fail: n.fail})
	host, err := raft.Open(raft.Config{
		Dir:     n.home.path(raftDir),
		FS:      n.env.RaftFS,
		Uses:    n.disk.log.Uses(),
		Log:     log,
		Node:    n.ID(),
		Cluster: plan.GetCluster(),
		Format:  plan.GetFormat(),
		Boot:    raftnet.Boot{Incarnation: n.me.Incarnation, Nonce: n.net.nonce},
		Admit: func(node string, b raftnet.Boot) bool {
			return n.net.gossip.Admit(node, b.Incarnation, b.Nonce)
		},
		Refused:         n.refused,
		NoRoom:          n.noRoom,
		ElectionTimeout: n.c.ElectionTimeout,
		Transport:       n.net.transport,
		Resolve:         n.net.gossip.Addr,
		Machine: func(shard, rep uint64) sm.IOnDiskStateMachine {
			l := cl.groups[shard].here()
			return replica.New(n.disk.db, shard, rep, fsm.Options{MaxVersion: n.maxFormat(), Wanted: l.awaits, Recent: recentRecords / len(cl.groups), Lag: stateLag}, log, l)
		},
		Stored: func(shard, rep uint64) (uint64, error) { return fsm.Stored(n.disk.db, shard, rep) },
		Leader: func(shard uint64) {
			if shard < uint64(len(cl.groups)) {
				if l := cl.groups[shard].here(); l != nil {
					l.leaderChanged()
				}
			}
		},
		Logger:          n.aside(),
		SnapshotEntries: n.env.SnapshotEntries,
		KeptEntries:     n.env.KeptEntries,
	})
	if err != nil {
		return err
	}
	n.disk.host = host
	if err := n.resume(cl); err != nil {
		return err
	}
	if err := n.net.gossip.Update(func(r *membership.Record) {
		r.Cluster, r.Founder, r.Shards, r.Replicas = plan.GetCluster(), 0, 0, 0
	}); err != nil {
		return fmt.Errorf("gossip the cluster: %w", err)
	}
	n.begun(cl, log)
	return nil
}

// begun starts the goroutines that run this node's part of the cluster, and admits calls.
func (n *Node) begun(cl *cluster, log *raftlog.Log) {
	n.cluster.Store(cl)
	n.life.mu.Lock()
	if n.life.state == StateStarting {
		n.life.state = StateRunning
	}
	n.life.mu.Unlock()
	close(n.founded)
	ctx := n.life.ctx
	for _, g := range cl.groups {
		if l := g.here(); l != nil {
			n.life.tasks.spawn(func() { l.run(ctx) }) // stops when the replica leaves or ctx ends
		}
	}
	n.life.tasks.spawn(func() { n.renewer.loop(ctx) })      // stops when ctx ends
	n.life.tasks.spawn(func() { newBalancer(n).loop(ctx) }) // stops when ctx ends
	n.life.tasks.spawn(func() { n.watchDisk(ctx) })         // stops when ctx ends
	n.life.tasks.spawn(func() { n.watchSpace(ctx) })        // stops when ctx ends
	n.life.tasks.spawn(func() { n.reclaim(ctx, log) })      // stops when ctx ends
	n.life.tasks.spawn(func() { n.remember(ctx) })          // stops when ctx ends
	n.life.tasks.spawn(func() { n.followLayout(ctx) })      // stops when ctx ends
	n.life.tasks.spawn(func() { n.followRemovals(ctx) })    // stops when ctx ends or this node is removed
	n.life.tasks.spawn(func() { n.hearLayout(ctx) })        // stops when ctx ends
	n.life.tasks.spawn(func() { n.tendReplicas(ctx) })      // stops when ctx ends
	n.life.tasks.spawn(func() { n.endFormerSessions(ctx) }) // stops when it is done or ctx ends
	n.logAside(func() {
		n.log.Info("belongs to cluster", "cluster", cl.plan.GetCluster(), "node", n.ID(), "incarnation", n.me.Incarnation)
	})
}
