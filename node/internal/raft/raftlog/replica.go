package raftlog

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// A replica is what the log remembers of one replica.
type replica struct {
	// write holds a token during each write of the replica, so that memory and disk change in the
	// same order. It is not a mutex because a write may wait for the disk, and in virtual time no
	// timer fires while a goroutine waits for a mutex.
	write   chan struct{}
	current atomic.Pointer[logState] // nil until read; replaced only while holding write
	durable atomic.Pointer[logState] // the newest state that a sync has covered; set before current

	unapplied unapplied
	seen      uint64 // current.next at the last Reclaim, which alone uses it
}

// A logState holds a replica's frequently used records. It is never modified once published.
type logState struct {
	version       uint64   // rises with each change
	state         pb.State // the newest
	saved         pb.State // the one in the database, with an older commit index
	snapshot      []byte   // the record of the newest snapshot; nil if there is none
	snapshotIndex uint64   // that snapshot's index
	first         uint64   // index of the first entry
	next          uint64   // index after the last entry or snapshot; equals first if there are none
	lastChange    uint64   // no later entry changes the membership
	priorChange   uint64   // at most one later entry does
	removal       uint64   // newest entry that removes another replica; 0 if none may be uncommitted
	removed       uint64   // that replica

	committedAlone uint64 // see Log.CommittedAlone

	// All entries from lastTermFrom on have the term lastTerm, which is 0 until an entry is saved.
	lastTerm, lastTermFrom uint64
	lastKey                uint64 // of the last entry, unless lastTerm is 0
}

// committed returns the commit index that survives a crash once h is durable.
func (h *logState) committed() uint64 { return max(h.saved.Commit, h.snapshotIndex) }

// noteRemoval notes an entry of the replica self if it removes another one.
func (h *logState) noteRemoval(e *pb.Entry, self uint64) {
	if r := removedReplica(e); r != 0 && r != self {
		h.removal, h.removed = e.Index, r
	}
}

// replica returns the cached state of a replica, reading it on first use.
func (l *Log) replica(id raftio.NodeInfo) (*replica, error) {
	l.mu.Lock()
	r := l.replicas[id]
	if r == nil {
		r = &replica{write: make(chan struct{}, 1)}
		l.replicas[id] = r
	}
	l.mu.Unlock()
	if r.current.Load() != nil {
		return r, nil
	}
	r.write <- struct{}{}
	defer func() { <-r.write }()
	if r.current.Load() != nil {
		return r, nil
	}
	h, err := readLogState(l.c.DB, prefixOf(id))
	if err != nil {
		return nil, fmt.Errorf("read log of shard %d, replica %d: %w", id.ShardID, id.ReplicaID, err)
	}
	r.durable.Store(h) // Pebble flushes what it recovers before it opens.
	r.current.Store(h)
	return r, nil
}

// readLogState reads a replica's logState from disk.
func readLogState(db pebble.Reader, p prefix) (*logState, error) {
	h := &logState{}
	v, err := get(db, p.record(kindState))
	if err != nil {
		return nil, err
	}
	if v != nil {
		if err := h.saved.Unmarshal(v); err != nil {
			return nil, fmt.Errorf("%w: state: %w", ErrCorrupt, err)
		}
		h.state = h.saved
	}
	h.snapshot, err = get(db, p.record(kindSnapshot))
	if err != nil {
		return nil, err
	}
	if h.snapshot != nil {
		s, err := h.decodeSnapshot()
		if err != nil {
			return nil, err
		}
		h.snapshotIndex = s.Index
	}
	h.first, h.next = h.snapshotIndex+1, h.snapshotIndex+1
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: p.entry(0), UpperBound: p.record(kindEntry + 1)})
	if err != nil {
		return nil, err
	}
	if it.First() {
		h.first = indexOf(it.Key())
		if it.Last() {
			h.next = indexOf(it.Key()) + 1
		}
		err = h.readUncommitted(it, p.id().ReplicaID)
	}
	h.priorChange, h.lastChange = h.next-1, h.next-1
	return h, errors.Join(err, it.Close())
}

// readUncommitted examines the membership changes above the saved commit index of the replica self.
// It scans backwards from the last entry, where the iterator must be positioned. There are few such
// entries, because every write includes the commit index.
//
// A leader appends a membership change only after the previous one is committed (Ongaro's thesis,
// 4.1), so all but the last are committed, whatever was saved. Dragonboat panics if it becomes
// leader with two changes that it considers uncommitted.
func (h *logState) readUncommitted(it *pebble.Iterator, self uint64) error {
	followed := false // by a change
	for ok := it.Valid(); ok && indexOf(it.Key()) > h.committed(); ok = it.Prev() {
		v, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		var e pb.Entry
		if e.Unmarshal(v) != nil || !changesMembers(e) { // a later read reports a damaged entry
			continue
		}
		if h.removal == 0 {
			h.noteRemoval(&e, self)
		}
		if followed {
			h.state.Commit = e.Index
			break
		}
		followed = true
	}
	return nil
}

func (h *logState) decodeSnapshot() (s pb.Snapshot, err error) {
	if h.snapshot == nil {
		return s, nil
	}
	if err := s.Unmarshal(h.snapshot); err != nil {
		return s, fmt.Errorf("%w: snapshot's record: %w", ErrCorrupt, err)
	}
	return s, nil
}

// get returns a copy of a value, nil if there is none.
func get(r pebble.Reader, key []byte) ([]byte, error) {
	v, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return append([]byte{}, v...), closer.Close()
}
