package raftlog

import (
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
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

// KnownTerm returns the term of the replica's entry at index, or 0 if that is unknown. Terms never decrease
// along a log, so a damaged entry between two entries of one term has that term too.
func (l *Log) KnownTerm(shard, replica, index uint64) uint64 {
	if term := l.CachedTerm(shard, replica, index); term != 0 {
		return term
	}
	found, _, err := l.readEntries(nil, 0, shard, replica, index, index+1, 0)
	switch {
	case len(found) > 0:
		return found[0].Term
	case !pebble.IsCorruptionError(err):
		return 0
	}
	h := l.cached(shard, replica)
	if h == nil {
		return 0
	}
	var before, after uint64
	for step := uint64(1); before == 0 && step < 2*index; step *= 2 {
		before, _ = l.TermAt(shard, replica, max(index-min(step, index), h.first))
	}
	for step := uint64(1); after == 0 && step < 2*h.next; step *= 2 {
		after, _ = l.TermAt(shard, replica, min(index+step, h.next-1))
	}
	if before != after {
		return 0
	}
	return before
}

// EntryAt returns the index, term and key of the replica's entry at index. The result is zero if the log
// lacks the entry or has failed. A damaged entry fails the log, because votes and the acceptance of entries
// depend on the result. Only the last entry that this process has saved needs no read.
func (l *Log) EntryAt(shard, replica, index uint64) pb.Entry {
	e, err := l.entryAt(shard, replica, index)
	if pebble.IsCorruptionError(err) {
		l.Fail(fmt.Errorf("read entry %d of shard %d, replica %d: %w", index, shard, replica, err))
	}
	return e
}

// EntryIfReadable is EntryAt for a caller that can do without a damaged entry.
func (l *Log) EntryIfReadable(shard, replica, index uint64) pb.Entry {
	e, _ := l.entryAt(shard, replica, index)
	return e
}

func (l *Log) entryAt(shard, replica, index uint64) (pb.Entry, error) {
	h := l.cached(shard, replica)
	switch {
	case h == nil || index < h.first || index >= h.next:
		return pb.Entry{}, nil
	case index == h.next-1 && h.lastTerm != 0:
		return pb.Entry{Index: index, Term: h.lastTerm, Key: h.lastKey}, nil
	}
	var found []pb.Entry // unused after an error, because the call may have been abandoned
	err := l.Do(func() (err error) {
		p := prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
		found, _, err = l.entries(p, nil, 0, index, index+1, math.MaxUint64)
		return err
	})
	if err != nil || len(found) == 0 {
		return pb.Entry{}, err
	}
	return pb.Entry{Index: index, Term: found[0].Term, Key: found[0].Key}, nil
}

// noteTerm notes that e has become the last entry.
func (h *logState) noteTerm(e *pb.Entry) {
	h.lastKey = e.Key
	if e.Term != h.lastTerm {
		h.lastTerm, h.lastTermFrom = e.Term, e.Index
	}
}
