package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// reconcileRetryDelay is the delay before a node retries replicas that do not match the layout.
const reconcileRetryDelay = 500 * time.Millisecond

// Resume restarts the replicas that ran on this node before, even unwanted ones, because their Raft
// groups may need them until they are removed. On the first start, it starts the replicas of the
// bootstrap plan.
func (rc *Reconciler) Resume() error {
	replicas, err := rc.raft.Found()
	if err != nil {
		return fmt.Errorf("find local replicas: %w", err)
	}
	found := map[int][]uint64{}
	for _, r := range replicas {
		found[int(r.Shard)] = append(found[int(r.Shard)], r.ID)
	}
	founder := false
	for s, local := range rc.shards.Locals {
		bootstrapID := uint64(0)
		for id, node := range topology.ByID(rc.cluster.Plan.GetSets()[s]) {
			if node == rc.rt.ID.Node {
				bootstrapID, founder = id, true
			}
		}
		ids := slices.DeleteFunc(slices.Clone(found[s]), func(id uint64) bool { return !rc.MayRun(local, id) })
		var id uint64
		ranBefore := false
		switch {
		case len(ids) > 0:
			// Replicas with smaller IDs were removed, but a crash came before their data was
			// deleted.
			id = slices.Max(ids)
		case len(found[s]) > 0: // The node has left the group, but may have crashed before it recorded that.
			if err := rc.recordJoined(local, false); err != nil {
				return fmt.Errorf("record that a replica has left: %w", err)
			}
			continue
		case bootstrapID != 0 && !rc.dir.State().Started:
			id = bootstrapID
			if err := rc.writeClockBase(raft.Replica{Shard: local.ID, ID: id}); err != nil {
				return err
			}
		case bootstrapID != 0 && local.LocalReplica() == bootstrapID, slices.Contains(rc.dir.State().Joined, s):
			id, ranBefore = max(bootstrapID, local.LocalReplica()), true
		default:
			continue
		}
		switch _, err := rc.startReplica(local, id, ranBefore, false); {
		case errors.Is(err, errReplacedGroup):
		case errors.Is(err, raft.ErrErased):
			// Keep starting. The shard can do without this replica, and other shards may need
			// theirs.
			if id == local.LocalReplica() {
				rc.rt.Log.Error("a deleted replica is back in the layout and cannot be started", "shard", s, "replica", id)
			}
		case err != nil:
			return err
		}
	}
	if err := rc.dir.Update(func(st *datadir.State) bool {
		was := st.Started
		st.Started = true
		// Before the bootstrap there was no replica that could be missing.
		st.New = st.New && !founder
		return !was
	}); err != nil {
		return fmt.Errorf("record that replicas have started: %w", err)
	}
	return nil
}

// startReplica starts a local replica of the shard. The flag says whether the replica has run
// before.
func (rc *Reconciler) startReplica(local *shard.Local, id uint64, ranBefore, added bool) (*shard.Replica, error) {
	_ = rc.starting.Lock(context.Background()) // cannot fail
	defer rc.starting.Unlock()
	if !rc.MayRun(local, id) {
		return nil, errReplacedGroup
	}
	// Keep the timeout short. The call is retried, and other local replicas may be waiting.
	ctx, cancel := context.WithTimeout(rc.rt.Ctx, rc.rt.AttemptTimeout())
	defer cancel()
	if err := rc.raft.AwaitShardClosed(ctx, local.ID); err != nil {
		return nil, err
	}
	recovered := owner.IsFirstReplica(id)
	if recovered { // The node must not forget a group that has served.
		if err := rc.cluster.SaveLayout(); err != nil {
			return nil, err
		}
	}
	rep, err := local.StartReplica(id, topology.ByID(rc.cluster.Plan.GetSets()[local.ID]), ranBefore || recovered, added)
	if err != nil {
		return nil, err
	}
	// No other node is known, except for those that left permanently.
	alone := !rc.rt.Config.HasSeeds() && len(rc.peers.Known.Peers()) == 0 && len(local.Present()) == 1
	if alone || recovered && added {
		rc.raft.LeadAlone(local.ID)
	}
	return rep, nil
}

// Run reconciles this node's replicas with the layouts until ctx ends.
func (rc *Reconciler) Run(ctx context.Context) {
	rc.deleteOrphanedReplicas(ctx)
	for {
		changed := rc.cluster.Changed.Next()
		rc.undrainIfNeeded()
		again := syncx.Never
		for _, local := range localReplicasLast(rc.shards.Locals) {
			if err := rc.reconcileReplica(ctx, local); err != nil {
				again = reconcileRetryDelay
				rc.rt.Log.Debug("replica does not match the layout", "shard", local.ID, "err", err)
			}
		}
		if !syncx.SleepOrWake(ctx, changed, again) {
			return
		}
	}
}

// localReplicasLast orders the shards so that those with a local replica come last. Removing a
// replica needs an answer from its shard, which may have no owner, and that must not delay a shard
// that is waiting for a new replica.
func localReplicasLast(shards []*shard.Local) []*shard.Local {
	var leaving []*shard.Local
	first := make([]*shard.Local, 0, len(shards))
	for _, local := range shards {
		if local.Replica() == nil {
			first = append(first, local)
		} else {
			leaving = append(leaving, local)
		}
	}
	return append(first, leaving...)
}

// reconcileReplica starts or removes the local replica to match the layout. After an error it must
// be called again.
func (rc *Reconciler) reconcileReplica(ctx context.Context, local *shard.Local) error {
	if err := rc.LeaveReplacedGroup(ctx, local); err != nil {
		return err
	}
	wanted, rep := local.LocalReplica(), local.Replica()
	switch {
	case rep == nil && wanted == 0, rep != nil && rep.ID == wanted:
		return nil
	case rep != nil:
		if err := rc.RemoveReplica(ctx, local, rep); err != nil || wanted == 0 {
			return err
		}
	}
	return rc.AddReplica(local, wanted)
}

// AddReplica starts a replica that will join the Raft group. The replica receives entries once it
// has been added to the group.
func (rc *Reconciler) AddReplica(local *shard.Local, id uint64) error {
	rep, err := rc.startReplica(local, id, false, true)
	if err != nil {
		return err
	}
	rep.Run()
	rc.rt.Log.Info("replica is joining", "shard", local.ID, "replica", id)
	if err := rc.recordJoined(local, true); err != nil {
		rc.rt.Fail(fmt.Errorf("record that a replica has started: %w", err))
	}
	return nil
}

// recordJoined durably records whether this node must have the data of a replica that joined the
// shard.
func (rc *Reconciler) recordJoined(local *shard.Local, runs bool) error {
	return rc.dir.Update(func(st *datadir.State) bool {
		s := int(local.ID)
		if slices.Contains(st.Joined, s) == runs {
			return false
		}
		joined := slices.DeleteFunc(slices.Clone(st.Joined), func(x int) bool { return x == s })
		if runs {
			joined = append(joined, s)
		}
		st.Joined = joined
		return true
	})
}
