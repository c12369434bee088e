package raftlog

import (
	"sync"
	"time"
)

// siblingTime is how long a worker waits for another worker that is expected to save entries.
const siblingTime = 2 * time.Millisecond

// siblings lets dragonboat's workers share syncs. Otherwise two busy workers alternate: each
// arrives during the other's sync, so every sync serves one worker and every worker waits for two
// syncs. A worker that has written therefore leaves the sync to another that is known to be coming
// with entries, as with PostgreSQL's commit_siblings.
//
// siblings decides only when to sync. Log.SyncAfter tracks what is durable. The zero value is ready
// to use.
type siblings struct {
	mu      sync.Mutex    // guards the fields below
	due     workers       // have been given entries since they last came
	waiting workers       // have arrived and leave the sync to others
	syncing workers       // have arrived and sync themselves
	last    workers       // came last
	changed chan struct{} // closed when a worker leaves or passes; nil if nobody waits
}

// workers is a set of dragonboat's workers.
type workers uint64

// worker returns the set that contains only the worker with that ID.
func worker(id uint64) workers { return 1 << (id % 64) }

// expect notes that w is about to be given entries.
func (s *siblings) expect(w workers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due |= w
}

// come notes that w has something to sync, and reports whether w should write without syncing and
// await another worker's sync. The caller must call leave afterwards. The empty set never waits.
func (s *siblings) come(w workers) (waits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due, s.last = s.due&^w, w
	if waits = w != 0 && s.hopeLocked(); waits {
		s.waiting |= w
	} else {
		s.syncing |= w
	}
	return waits
}

// cameLast reports whether the last worker to arrive is in the given set.
func (s *siblings) cameLast(those workers) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last&those != 0
}

// hopeLocked reports whether a worker is syncing or is about to.
func (s *siblings) hopeLocked() bool { return s.syncing != 0 || s.due&^s.waiting != 0 }

// await returns when synced returns true or when w has to sync by itself. A syncing worker always
// leaves, even if the disk fails. Workers that are only due are awaited for siblingTime.
func (s *siblings) await(w workers, synced func() bool) {
	var late <-chan time.Time
	s.mu.Lock()
	defer s.mu.Unlock()
	for !synced() {
		if !s.hopeLocked() {
			s.syncing |= w
			break
		}
		if s.syncing != 0 {
			late = nil
		} else if late == nil {
			late = time.After(siblingTime)
		}
		s.waitLocked(late)
	}
	s.waiting &^= w
}

// waitLocked releases the lock until a worker leaves or passes, or until late fires. In that case
// no worker counts as due any more.
func (s *siblings) waitLocked(late <-chan time.Time) {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	changed := s.changed
	s.mu.Unlock()
	select {
	case <-changed:
		s.mu.Lock()
	case <-late:
		s.mu.Lock()
		s.due = 0
	}
}

// leave notes that w has finished the write that it announced with come.
func (s *siblings) leave(w workers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting &^= w
	s.syncing &^= w
	s.tellLocked()
}

// pass notes that w has nothing to sync.
func (s *siblings) pass(w workers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.due&w != 0 {
		s.due &^= w
		s.tellLocked()
	}
}

func (s *siblings) tellLocked() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}
