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

// EntryAt returns the index, term and key of the replica's entry at index. The result is zero if the log
// lacks the entry or cannot be read. Only the last entry that this process has saved needs no read.
func (l *Log) EntryAt(shard, replica, index uint64) pb.Entry {
	h := l.cached(shard, replica)
	switch {
	case h == nil || index < h.first || index >= h.next:
		return pb.Entry{}
	case index == h.next-1 && h.lastTerm != 0:
		return pb.Entry{Index: index, Term: h.lastTerm, Key: h.lastKey}
	}
	var found []pb.Entry // unused after an error, because the call may have been abandoned
	err := l.Do(func() (err error) {
		p := prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
		found, _, err = l.entries(p, nil, 0, index, index+1, math.MaxUint64)
		return err
	})
	if err != nil || len(found) == 0 {
		return pb.Entry{}
	}
	return pb.Entry{Index: index, Term: found[0].Term, Key: found[0].Key}
}

// noteTerm notes that e has become the last entry.
func (h *logState) noteTerm(e *pb.Entry) {
	h.lastKey = e.Key
	if e.Term != h.lastTerm {
		h.lastTerm, h.lastTermFrom = e.Term, e.Index
	}
}
