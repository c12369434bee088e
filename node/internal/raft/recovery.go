package raft

import (
	"context"
	"fmt"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// Joined reports whether a replica has joined a group that existed before it; see FirstJoined.
func Joined(replica uint64) bool { return replica >= FirstJoined && !owner.IsFirstReplica(replica) }

// ImportIndex returns the applied index with which the group of a recovery begins. The groups of a
// shard have different indexes, so the IDs of their membership changes differ too.
func ImportIndex(epoch uint64) uint64 { return epoch << 40 }

// Import durably writes the log of a new group whose only member is its first replica, on this node. The
// state must have been written before. Replicas that join the group are sent that state.
func (h *Host) Import(shard, epoch uint64) error {
	id := owner.FirstReplica(epoch)
	return h.importLog(Replica{shard, id}, ImportIndex(epoch), owner.EpochStart(epoch), map[uint64]string{id: h.c.Node})
}

// ImportInitial is like Import, for a replica of a bootstrap plan. Every member must do the same, with the
// same state at raftlog.ImportIndex.
func (h *Host) ImportInitial(r Replica, members map[uint64]string) error {
	return h.importLog(r, raftlog.ImportIndex, 1, members)
}

func (h *Host) importLog(r Replica, index, term uint64, members map[uint64]string) error {
	snapshot := pb.Snapshot{
		ShardID: r.Shard, Index: index, OnDiskIndex: index, Term: term,
		Type: pb.OnDiskStateMachine, Dummy: true, Imported: true,
		Membership: pb.Membership{ConfigChangeId: index, Addresses: members},
	}
	return h.c.Log.Do(func() error { return h.c.Log.ImportSnapshot(snapshot, r.ID) })
}

// OnlyImported reports whether the replica's log is as Import left it.
func (h *Host) OnlyImported(r Replica) bool {
	return h.c.Log.OnlyImported(raftio.NodeInfo{ShardID: r.Shard, ReplicaID: r.ID})
}

// AwaitStopped waits until a replica that was stopped changes neither its log nor its state.
func (h *Host) AwaitStopped(ctx context.Context, r Replica) error { return h.awaitClosed(ctx, r) }

// LastEntry returns the last entry that a replica's state and log cover together, committed or not.
// The replica need not run. The index is zero if the replica has nothing.
func (h *Host) LastEntry(r Replica) (raftlog.Entry, error) {
	var last raftlog.Entry
	err := h.c.Log.Do(func() error {
		snapshot, err := h.c.Log.GetSnapshot(r.Shard, r.ID)
		if err != nil {
			return err
		}
		last.Term = owner.EpochStart(owner.Epoch(r.ID))
		last.Index, err = h.c.Stored(r.Shard, r.ID)
		if err != nil || last.Index < snapshot.OnDiskIndex {
			return err // The log continues a snapshot that has not been restored.
		}
		last.Index = max(snapshot.Index, h.c.Log.Last(r.Shard, r.ID))
		last.Term, err = h.c.Log.TermAt(r.Shard, r.ID, last.Index)
		return err
	})
	if err != nil {
		return raftlog.Entry{}, fmt.Errorf("read the last entry of shard %d: %w", r.Shard, err)
	}
	return last, nil
}
