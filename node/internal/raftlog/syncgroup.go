package raftlog

import (
	"sync"
	"time"
)

// maxSyncWait is how long a worker waits for another worker that is expected to save entries.
const maxSyncWait = 2 * time.Millisecond

// A syncGroup lets dragonboat's workers share syncs. Otherwise two busy workers alternate: each
// arrives during the other's sync, so every sync serves one worker and every worker waits for two
// syncs. A worker that has written therefore leaves the sync to another that is known to be coming
// with entries, as with PostgreSQL's commit_siblings.
//
// A syncGroup decides only when to sync. Log.SyncAfter tracks what is durable. The zero value is
// ready to use.
type syncGroup struct {
	mu       sync.Mutex    // guards the fields below
	expected workerSet     // have been given entries since they last arrived
	waiting  workerSet     // have arrived and leave the sync to others
	syncing  workerSet     // have arrived and sync themselves
	last     workerSet     // arrived last
	changed  chan struct{} // closed when a worker leaves or passes; nil if nobody waits
}

// A workerSet is a set of dragonboat's workers.
type workerSet uint64

// worker returns the set that contains only the worker with that ID.
func worker(id uint64) workerSet { return 1 << (id % 64) }

// expect notes that w is about to be given entries.
func (g *syncGroup) expect(w workerSet) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expected |= w
}

// arrive notes that w has something to sync, and reports whether w should write without syncing and
// await another worker's sync. The caller must call leave afterwards. The empty set never waits.
func (g *syncGroup) arrive(w workerSet) (waits bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expected, g.last = g.expected&^w, w
	if waits = w != 0 && g.syncExpectedLocked(); waits {
		g.waiting |= w
	} else {
		g.syncing |= w
	}
	return waits
}

// arrivedLast reports whether the last worker to arrive is in the given set.
func (g *syncGroup) arrivedLast(set workerSet) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.last&set != 0
}

// syncExpectedLocked reports whether a worker is syncing or is about to.
func (g *syncGroup) syncExpectedLocked() bool { return g.syncing != 0 || g.expected&^g.waiting != 0 }

// await returns when synced returns true or when w has to sync by itself. A syncing worker always
// leaves, even if the disk fails. Workers that are only expected are awaited for maxSyncWait.
func (g *syncGroup) await(w workerSet, synced func() bool) {
	var late <-chan time.Time
	g.mu.Lock()
	defer g.mu.Unlock()
	for !synced() {
		if !g.syncExpectedLocked() {
			g.syncing |= w
			break
		}
		if g.syncing != 0 {
			late = nil
		} else if late == nil {
			late = time.After(maxSyncWait)
		}
		g.waitLocked(late)
	}
	g.waiting &^= w
}

// waitLocked releases the lock until a worker leaves or passes, or until late fires. In that case
// no worker counts as expected any more.
func (g *syncGroup) waitLocked(late <-chan time.Time) {
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	changed := g.changed
	g.mu.Unlock()
	select {
	case <-changed:
		g.mu.Lock()
	case <-late:
		g.mu.Lock()
		g.expected = 0
	}
}

// leave notes that w has finished the write that it announced with arrive.
func (g *syncGroup) leave(w workerSet) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.waiting &^= w
	g.syncing &^= w
	g.notifyLocked()
}

// pass notes that w has nothing to sync.
func (g *syncGroup) pass(w workerSet) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.expected&w != 0 {
		g.expected &^= w
		g.notifyLocked()
	}
}

func (g *syncGroup) notifyLocked() {
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}
