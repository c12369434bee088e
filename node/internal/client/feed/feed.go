package feed

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/retry"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Timeouts for following a shard's changes on a node whose replica is missing or out of sync.
const (
	// feedPollWait is the length of a long poll. It is short so that a dead replica is noticed
	// within a second.
	feedPollWait = 500 * time.Millisecond
	// feedAttemptTimeout is the time after which another replica is tried. It grows on a slow
	// network.
	feedAttemptTimeout = 900 * time.Millisecond
	// feedIdleAfter is how long a shard must be unchanged before its poll is parked. Parking and
	// resuming cost two requests, so a short lull is not worth it.
	feedIdleAfter = 2 * time.Second
)

// Feed wakes the watchers of a shard's records, each only for changes under its prefix. With a
// local replica, the feed learns of changes as they are applied. If the replica is missing or out
// of sync, a goroutine polls a remote replica for the changed keys for as long as there are
// waiters.
type Feed struct {
	rt         *base.Runtime
	peers      *peer.Client
	local      *shard.Local
	router     *router.Router
	lastSource atomic.Pointer[string] // the remote replica that answered last
	revision   revisionCache
	processors int
	retries    retry.Queue[struct{}] // of the watches that reach no replica
	// Watches counts the running watches.
	Watches base.Quota

	mu      sync.Mutex // guards the fields below
	m       map[string]*Subscription
	lengths map[int]int // number of prefixes in m, by prefix length
	// remoteRevision is the revision up to which remote replicas have reported changes and waiters
	// have been woken for them. A watcher's read must reach this revision.
	remoteRevision fsm.Revision
	// announced is the revision up to which every change, whether learned locally or remotely, has
	// been announced to its waiters.
	announced    fsm.Revision
	maxAnnounced fsm.Revision // highest revision of any announced change
	running      bool
}

// Subscription holds the waiters for one prefix.
type Subscription struct {
	f       *Feed
	prefix  string
	next    *Change      // replaced when the change arrives
	waiters atomic.Int64 // changed only under the feed's mutex
	group   watchGroup
}

// Change represents the next change under a prefix. Nothing under the prefix changes between its
// two revisions, both exclusive.
type Change struct {
	Done  chan struct{} // closed when the change arrives
	Since fsm.Revision
	at    fsm.Revision // set before the channel is closed
}

func newNextChange(since fsm.Revision) *Change {
	return &Change{Done: make(chan struct{}), Since: since}
}

// New returns the feed of the shard of r.
func New(rt *base.Runtime, peers *peer.Client, r *router.Router) *Feed {
	f := &Feed{rt: rt, peers: peers, local: r.Local, router: r, m: map[string]*Subscription{}, lengths: map[int]int{}}
	f.revision.mu.Init()
	f.processors = runtime.GOMAXPROCS(0)
	return f
}

// Tracked returns the size of the feed's tables. Tests use it to find leaks.
func (f *Feed) Tracked() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.m) + len(f.lengths)
}

// Join registers a waiter, which must leave when it is done. A waiter takes the next change, reads
// the history, checks whether that read was behind the feed, and only then waits.
func (f *Feed) Join(prefix string) *Subscription {
	f.mu.Lock()
	defer f.mu.Unlock()
	w := f.m[prefix]
	if w == nil {
		w = &Subscription{f: f, prefix: prefix, next: newNextChange(max(f.announced, f.maxAnnounced))}
		w.group.atGate.Init()
		f.m[prefix] = w
		f.lengths[len(prefix)]++
	}
	w.waiters.Add(1)
	return w
}

// Next returns the next change under the prefix, and starts polling a remote replica if
// necessary.
func (w *Subscription) Next() *Change {
	f := w.f
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.local.OutOfSync() && !f.running {
		f.remoteRevision = 0
		// The goroutine stops when there are no waiters, the local replica is in sync, or the node
		// ends.
		f.running = f.rt.Tasks.Go(f.pollRemote)
	}
	return w.next
}

// Behind reports whether the feed knows of changes after r, the revision that a read reached. That
// happens when the read was served by a different replica.
func (w *Subscription) Behind(r fsm.Revision) bool {
	w.f.mu.Lock()
	defer w.f.mu.Unlock()
	return r < w.f.remoteRevision
}

// QuietUntil returns the first revision after next.since at which something under the prefix may
// have changed.
func (w *Subscription) QuietUntil(next *Change) fsm.Revision {
	w.f.mu.Lock()
	defer w.f.mu.Unlock()
	if next == w.next {
		return w.f.announced + 1
	}
	return next.at
}

// Leave ends the subscription.
func (w *Subscription) Leave() {
	f := w.f
	f.mu.Lock()
	defer f.mu.Unlock()
	if left := w.waiters.Add(-1); left > 0 {
		if left == minGroupSize-1 {
			w.group.clear()
		}
		return
	}
	delete(f.m, w.prefix)
	f.lengths[len(w.prefix)]--
	if f.lengths[len(w.prefix)] == 0 {
		delete(f.lengths, len(w.prefix))
	}
}

// wakeLocked wakes the waiters for a change at the given revision. A waiter that reads afterward
// must see all changes up to since.
func (w *Subscription) wakeLocked(at, since fsm.Revision) {
	w.next.at = at
	close(w.next.Done)
	w.next = newNextChange(since)
}

// Changed wakes the waiters whose prefix matches key, which changed at the given revision. It never
// blocks.
func (f *Feed) Changed(key []byte, at fsm.Revision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changedLocked(key, at)
}

func (f *Feed) changedLocked(key []byte, at fsm.Revision) {
	f.maxAnnounced = max(f.maxAnnounced, at)
	if at < f.remoteRevision { // The local replica is catching up, and the waiters have already read further.
		return
	}
	for n := range f.lengths {
		if n > len(key) {
			continue
		}
		if w := f.m[string(key[:n])]; w != nil {
			w.wakeLocked(at, max(f.announced, f.maxAnnounced))
		}
	}
}

// Reset wakes every waiter. It is used when the keys that changed up to the given revision are
// unknown, apart from those already announced.
func (f *Feed) Reset(heard, upTo fsm.Revision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.remoteRevision = max(f.remoteRevision, heard)
	at := f.announced + 1
	f.announced = max(f.announced, upTo)
	for _, w := range f.m {
		w.wakeLocked(at, max(f.announced, f.maxAnnounced))
	}
}

// Passed records that every change up to r has been announced.
func (f *Feed) Passed(r fsm.Revision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.announced = max(f.announced, r)
}

// stopIfIdle reports whether remote polling should stop, because there are no waiters or the local
// replica reports changes itself. If so, it marks the polling as stopped.
func (f *Feed) stopIfIdle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.m) > 0 && f.local.OutOfSync() {
		return false
	}
	f.running = false
	return true
}

// pollRemote repeatedly polls a replica for the keys that have changed.
func (f *Feed) pollRemote() {
	ctx := f.rt.Ctx
	from, skip := uint64(0), uint32(0) // The position is not known yet.
	attempt := NewAdaptiveTimeout(feedAttemptTimeout, f.rt.MaxAttemptTimeout())
	changedAt := time.Now()
	for !f.stopIfIdle() && ctx.Err() == nil {
		start, stretch := time.Now(), f.rt.Timing().FeedPoll/feedPollWait
		if f.router.Relay() != "" { // A relay allows each replica only half of the timeout.
			stretch = 1
		}
		page, err := f.Changes(ctx, &wire.ChangesRequest{From: from, Skip: skip, KeysOnly: true, Wait: int64(stretch * feedPollWait)}, f.rt.Allow(stretch*attempt.Limit))
		attempt.Observe(err, time.Since(start)/stretch)
		switch {
		case err != nil:
			syncx.Sleep(ctx, base.MaxPause)
		case from == 0 || page.GetCompacted() != 0:
			from, skip = page.GetRevision()+1, 0
			f.Reset(fsm.Revision(page.GetRevision()), fsm.Revision(page.GetRevision()))
		default:
			f.ApplyPage(page)
			if len(page.GetChanges()) > 0 || page.GetNext() != from {
				changedAt = time.Now()
				f.gather(ctx, page)
			} else if time.Since(changedAt) >= feedIdleAfter {
				f.park(ctx, from)
				changedAt = time.Now()
			}
			from, skip = page.GetNext(), page.GetSkip()
		}
	}
}

// gather lets further changes accumulate in a large cluster, once page has caught up with the shard.
// Otherwise a burst of changes would cost the replicas two requests for each change and node.
func (f *Feed) gather(ctx context.Context, page *wire.ChangesPage) {
	if pause := f.rt.Timing().FeedGather; pause > 0 && page.GetNext() > page.GetRevision() {
		syncx.Sleep(ctx, pause)
	}
}

// ApplyPage announces a page of changes that another node has sent.
func (f *Feed) ApplyPage(page *wire.ChangesPage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range page.GetChanges() {
		f.changedLocked(c.GetRecord().GetKey(), fsm.Revision(c.GetRevision()))
	}
	heard := fsm.Revision(page.GetNext()) - 1
	if page.GetSkip() > 0 {
		heard++ // Part of the next revision was included.
	}
	f.remoteRevision = max(f.remoteRevision, heard)
	f.announced = max(f.announced, fsm.Revision(page.GetNext())-1)
}
