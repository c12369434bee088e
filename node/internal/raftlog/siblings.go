package raftlog

import (
	"sync"
	"time"
)

// siblingTime is for how long a worker waits for one that has entries to save and does not come.
const siblingTime = 2 * time.Millisecond

// siblings has dragonboat's workers share syncs. Left alone, two that are busy take turns: each comes while the other's sync runs, so each sync serves one, and each waits for two. So one that
// has written leaves the sync to another that is known to come with entries, as with PostgreSQL's commit_siblings. It only says when to sync: what is durable, Log.SyncAfter knows.
// The zero value is ready.
type siblings struct {
	mu      sync.Mutex    // guards the fields below
	due     workers       // have been given entries since they last came
	waiting workers       // have come, and leave the sync to others
	syncing workers       // have come, and do not
	last    workers       // came last
	changed chan struct{} // closed when one leaves or passes; nil: nobody waits for that
}

// workers is a set of dragonboat's workers.
type workers uint64

// worker is the set of the one with that number.
func worker(id uint64) workers { return 1 << (id % 64) }

// expect notes that w is about to be given entries.
func (s *siblings) expect(w workers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due |= w
}

// come notes that w has something to sync, and says whether it should write that without a sync, and await another's. It must leave afterwards. The empty set never waits.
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

// cameLast says whether one of those was the last to come.
func (s *siblings) cameLast(those workers) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last&those != 0
}

// hopeLocked says that a worker syncs, or is going to.
func (s *siblings) hopeLocked() bool { return s.syncing != 0 || s.due&^s.waiting != 0 }

// await returns when synced says so, or when w has to sync by itself. One that syncs does leave, also where the disk fails; those that are only due are given up after siblingTime.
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

// waitLocked unlocks until a worker has left or passed, or until it is late: then none is due any more.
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

// leave notes that w, which has come, is through.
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
