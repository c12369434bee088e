package raftlog

import (
	"math"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// TermAt reads the term of the replica's entry at index. It returns 0 if neither the log nor the newest
// snapshot has that term.
func (l *Log) TermAt(shard, replica, index uint64) (uint64, error) {
	s, err := l.GetSnapshot(shard, replica)
	if err != nil || s.Index == index {
		return s.Term, err
	}
	p := prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
	entries, _, err := l.entries(p, nil, 0, index, index+1, math.MaxUint64)
	if len(entries) == 0 {
		return 0, err
	}
	return entries[0].Term, err
}

// CachedTerm returns the term of the replica's entry at index if that needs no read, and otherwise 0. It
// knows the entries of the last term that this process has saved.
func (l *Log) CachedTerm(shard, replica, index uint64) uint64 {
	r, err := l.replica(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
	if err != nil {
		return 0
	}
	h := r.current.Load()
	if index < max(h.first, h.lastTermFrom) || index >= h.next {
		return 0
	}
	return h.lastTerm
}

// noteTerm notes that e has become the last entry.
func (h *logState) noteTerm(e *pb.Entry) {
	if e.Term != h.lastTerm {
		h.lastTerm, h.lastTermFrom = e.Term, e.Index
	}
}
