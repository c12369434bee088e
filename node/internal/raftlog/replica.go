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
	// write has a token over each write of the replica, so that memory and disk change in the same order. A write may wait for a timer, and in the
	// virtual time of tests none runs out while somebody waits for a mutex.
	write chan struct{}
	hot   atomic.Pointer[hot] // nil until it was read; changed under write only, by a new one

	worker    atomic.Uint64 // that saves it, as workers; 0: none has yet
	unapplied unapplied
	seen      uint64 // hot.next at the last Reclaim, which alone uses it
}

// hot are the records of a replica that are looked at often. They are never changed in place.
type hot struct {
	state    pb.State // the newest
	saved    pb.State // the one on disk, with an older commit index
	snapshot []byte   // the record of the newest snapshot; nil if there is none
	upTo     uint64   // that snapshot's index
	first    uint64   // of the entries
	next     uint64   // after the last entry, or after the snapshot if there is none; first == next: there is none
	removal  uint64   // the newest entry that removes another replica from the group; 0: none that may be uncommitted
	removed  uint64   // that replica
}

// committed is up to where the entries are known to be committed after a crash.
func (h *hot) committed() uint64 { return max(h.saved.Commit, h.upTo) }

// noteRemoval notes an entry of the replica self if it removes another one.
func (h *hot) noteRemoval(e *pb.Entry, self uint64) {
	if r := removes(e); r != 0 && r != self {
		h.removal, h.removed = e.Index, r
	}
}

// replica returns what is remembered of a replica, reading it at the first time.
func (l *Log) replica(id raftio.NodeInfo) (*replica, error) {
	l.mu.Lock()
	r := l.replicas[id]
	if r == nil {
		r = &replica{write: make(chan struct{}, 1)}
		l.replicas[id] = r
	}
	l.mu.Unlock()
	if r.hot.Load() != nil {
		return r, nil
	}
	r.write <- struct{}{}
	defer func() { <-r.write }()
	if r.hot.Load() != nil {
		return r, nil
	}
	h, err := read(l.c.DB, prefixOf(id))
	if err != nil {
		return nil, fmt.Errorf("read log of shard %d, replica %d: %w", id.ShardID, id.ReplicaID, err)
	}
	r.hot.Store(h)
	return r, nil
}

// read reads the hot records from disk.
func read(db pebble.Reader, p prefix) (*hot, error) {
	h := &hot{}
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
	if h.snapshot, err = get(db, p.record(kindSnapshot)); err != nil {
		return nil, err
	}
	if h.snapshot != nil {
		s, err := h.decodeSnapshot()
		if err != nil {
			return nil, err
		}
		h.upTo = s.Index
	}
	h.first, h.next = h.upTo+1, h.upTo+1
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
	return h, errors.Join(err, it.Close())
}

// readUncommitted looks at the changes of members above the saved commit index of the replica self, from the last entry, at which it stands, backwards. There are
// few entries: each write has the commit index.
//
// A leader appends such a change only when the one before is committed (Ongaro's thesis, 4.1), so all but the last are, whatever was saved. dragonboat panics
// if it comes to lead with two that it takes for uncommitted.
func (h *hot) readUncommitted(it *pebble.Iterator, self uint64) error {
	followed := false // by a change
	for ok := it.Valid(); ok && indexOf(it.Key()) > h.committed(); ok = it.Prev() {
		v, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		var e pb.Entry
		if e.Unmarshal(v) != nil || !changesMembers(e) { // who needs a damaged one says so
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

func (h *hot) decodeSnapshot() (s pb.Snapshot, err error) {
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
