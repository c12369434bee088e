package raftlog

import (
	"errors"
	"fmt"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// SaveBootstrapInfo durably saves how the replica was created.
func (l *Log) SaveBootstrapInfo(shard, replica uint64, b pb.Bootstrap) error {
	return l.manage("save bootstrap record of", shard, replica, func(w *writeBatch, _ *logState) error {
		return w.ensureBatch().Set(w.p.record(kindBootstrap), pb.MustMarshal(&b), nil)
	})
}

// RemoveNodeData forgets the replica, durably.
func (l *Log) RemoveNodeData(shard, replica uint64) error {
	return l.manage("remove log of", shard, replica, func(w *writeBatch, h *logState) error {
		*h = logState{first: 1, next: 1}
		return w.ensureBatch().DeleteRange(w.p[:], w.p.end(), nil)
	})
}

// ImportSnapshot durably resets the replica to one that joined with the snapshot and has no other
// data.
func (l *Log) ImportSnapshot(s pb.Snapshot, replica uint64) error {
	return l.manage("import snapshot into", s.ShardID, replica, func(w *writeBatch, h *logState) error {
		*h = logState{state: pb.State{Term: s.Term, Commit: s.Index}}
		return errors.Join(
			w.ensureBatch().DeleteRange(w.p[:], w.p.end(), nil),
			w.ensureBatch().Set(w.p.record(kindBootstrap), pb.MustMarshal(&pb.Bootstrap{Join: true, Type: s.Type}), nil),
			w.snapshot(&pb.Update{Snapshot: s}, h, true),
			w.saveState(h),
		)
	})
}

// manage writes to one replica for a caller that is not a dragonboat worker, so errors can be
// returned.
func (l *Log) manage(what string, shard, replica uint64, f func(w *writeBatch, h *logState) error) error {
	err := l.err()
	if err == nil {
		w := writeBatch{l: l}
		err = w.commitAndSync(w.change(raftio.NodeInfo{ShardID: shard, ReplicaID: replica}, func(h *logState) error { return f(&w, h) }))
	}
	if err != nil {
		return fmt.Errorf("%s shard %d, replica %d: %w", what, shard, replica, err)
	}
	return nil
}

// RemoveEntriesTo removes the entries up to index. That is not synced: they may come back after a
// crash. After a failure it does not return before Release.
func (l *Log) RemoveEntriesTo(shard, replica, index uint64) error {
	w := writeBatch{l: l}
	err := w.change(raftio.NodeInfo{ShardID: shard, ReplicaID: replica}, func(h *logState) error {
		first := min(index, h.next-1) + 1
		if first <= h.first {
			return nil
		}
		from := h.first
		h.first = first
		return w.ensureBatch().DeleteRange(w.p.entry(from), w.p.entry(first), nil)
	})
	if err := w.commit(err); err != nil {
		l.failAndBlock(err)
	}
	return nil
}

// CompactEntriesTo does nothing. The database frees the space of a busy replica's removed entries
// by itself, and Reclaim does so for a quiet replica.
func (l *Log) CompactEntriesTo(uint64, uint64, uint64) (<-chan struct{}, error) {
	done := make(chan struct{})
	close(done)
	return done, nil
}
