package node

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// Timeouts for following a shard's changes on a node whose replica is missing or out of sync.
const (
	// feedWait is the length of a long poll. It is short so that a dead replica is noticed within a
	// second.
	feedWait = 500 * time.Millisecond
	// feedLimit is the time after which another replica is tried. It grows on a slow network.
	feedLimit = 900 * time.Millisecond
)

// feed wakes the watchers of a shard's records, each only for changes under its prefix. With a
// local replica, the feed learns of changes as they are applied. If the replica is missing or out
// of sync, a goroutine polls a remote replica for the changed keys for as long as there are
// waiters.
type feed struct {
	g *group

	mu      sync.Mutex // guards the fields below
	m       map[string]*prefixWait
	lengths map[int]int // number of prefixes in m, by prefix length
	// heard is the revision up to which remote replicas have reported changes and waiters have been
	// woken for them. A watcher's read must reach this revision.
	heard Revision
	// told is the revision up to which every change, whether learned locally or remotely, has been
	// announced to its waiters.
	told    Revision
	top     Revision // highest revision of any announced change
	running bool
}

// prefixWait holds the waiters for one prefix.
type prefixWait struct {
	f       *feed
	prefix  string
	next    *coming // replaced when the change arrives
	waiters int
}

// coming represents the next change under a prefix. Nothing under the prefix changes between its
// two revisions, both exclusive.
type coming struct {
	come  chan struct{} // closed when the change arrives
	since Revision
	at    Revision // set before the channel is closed
}

func newComing(since Revision) *coming { return &coming{come: make(chan struct{}), since: since} }

func (f *feed) init(g *group) { f.g, f.m, f.lengths = g, map[string]*prefixWait{}, map[int]int{} }

// join registers a waiter, which must leave when it is done. A waiter takes the next change, reads
// the history, checks whether that read was behind the feed, and only then waits.
func (f *feed) join(prefix string) *prefixWait {
	f.mu.Lock()
	defer f.mu.Unlock()
	w := f.m[prefix]
	if w == nil {
		w = &prefixWait{f: f, prefix: prefix, next: newComing(max(f.told, f.top))}
		f.m[prefix] = w
		f.lengths[len(prefix)]++
	}
	w.waiters++
	return w
}

// change returns the next change under the prefix, and starts polling a remote replica if
// necessary.
func (w *prefixWait) change() *coming {
	f := w.f
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.g.deaf() && !f.running {
		f.heard = 0
		// The goroutine stops when there are no waiters, the local replica is in sync, or the node
		// ends.
		f.running = f.g.n.life.tasks.spawn(f.follow)
	}
	return w.next
}

// behind reports whether the feed knows of changes after r, the revision that a read reached. That
// happens when the read was served by a different replica.
func (w *prefixWait) behind(r Revision) bool {
	w.f.mu.Lock()
	defer w.f.mu.Unlock()
	return r < w.f.heard
}

// quiet returns the first revision after next.since at which something under the prefix may have
// changed.
func (w *prefixWait) quiet(next *coming) Revision {
	w.f.mu.Lock()
	defer w.f.mu.Unlock()
	if next == w.next {
		return w.f.told + 1
	}
	return next.at
}

func (w *prefixWait) leave() {
	f := w.f
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.waiters--; w.waiters > 0 {
		return
	}
	delete(f.m, w.prefix)
	if f.lengths[len(w.prefix)]--; f.lengths[len(w.prefix)] == 0 {
		delete(f.lengths, len(w.prefix))
	}
}

// wakeLocked wakes the waiters for a change at the given revision. A waiter that reads afterward
// must see all changes up to since.
func (w *prefixWait) wakeLocked(at, since Revision) {
	w.next.at = at
	close(w.next.come)
	w.next = newComing(since)
}

// changed wakes the waiters whose prefix matches key, which changed at the given revision. It never
// blocks.
func (f *feed) changed(key []byte, at Revision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changedLocked(key, at)
}

func (f *feed) changedLocked(key []byte, at Revision) {
	f.top = max(f.top, at)
	if at < f.heard { // The local replica is catching up, and the waiters have already read further.
		return
	}
	for n := range f.lengths {
		if n > len(key) {
			continue
		}
		if w := f.m[string(key[:n])]; w != nil {
			w.wakeLocked(at, max(f.told, f.top))
		}
	}
}

// all wakes every waiter. It is used when the keys that changed up to the given revision are
// unknown, apart from those already announced.
func (f *feed) all(heard, upTo Revision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.heard = max(f.heard, heard)
	at := f.told + 1
	f.told = max(f.told, upTo)
	for _, w := range f.m {
		w.wakeLocked(at, max(f.told, f.top))
	}
}

// passed records that every change up to r has been announced.
func (f *feed) passed(r Revision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.told = max(f.told, r)
}

// idle reports whether remote polling should stop, because there are no waiters or the local
// replica reports changes itself. If so, it marks the polling as stopped.
func (f *feed) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.m) > 0 && f.g.deaf() {
		return false
	}
	f.running = false
	return true
}

// follow repeatedly polls a replica for the keys that have changed.
func (f *feed) follow() {
	ctx := f.g.n.life.ctx
	from, skip := uint64(0), uint32(0) // The position is not known yet.
	attempt := newPatience(feedLimit, f.g.n.ampleTime())
	for !f.idle() && ctx.Err() == nil {
		start := time.Now()
		page, err := f.g.changes(ctx, &wire.ChangesRequest{From: from, Skip: skip, KeysOnly: true, Wait: int64(feedWait)}, attempt.limit)
		attempt.note(err, time.Since(start))
		switch {
		case err != nil:
			sleep(ctx, lastPause)
		case from == 0 || page.GetCompacted() != 0:
			from, skip = page.GetRevision()+1, 0
			f.all(Revision(page.GetRevision()), Revision(page.GetRevision()))
		default:
			f.hear(page)
			from, skip = page.GetNext(), page.GetSkip()
		}
	}
}

func (f *feed) hear(page *wire.ChangesPage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range page.GetChanges() {
		f.changedLocked(c.GetRecord().GetKey(), Revision(c.GetRevision()))
	}
	heard := Revision(page.GetNext()) - 1
	if page.GetSkip() > 0 {
		heard++ // Part of the next revision was included.
	}
	f.heard = max(f.heard, heard)
	f.told = max(f.told, Revision(page.GetNext())-1)
}
