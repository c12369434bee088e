package feed

import (
	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Reset wakes every waiter, because the local replica may have gone into or out of sync. The replica
// may also have reached the revision upTo without reporting its changes, as after a snapshot. The feed
// then reads those keys once for all waiters. Reset never blocks.
func (f *Feed) Reset(upTo fsm.Revision) {
	f.announceUnknown(0)
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.postponeLocked(upTo) || upTo <= f.announced:
	case len(f.m) == 0:
		f.announced = upTo
	default:
		f.unreported = upTo
		f.rt.Tasks.Go(f.announceUnreported) // Stops when it has caught up with the replica, or the node ends.
	}
}

// postponeLocked reports whether announceUnreported runs, and if so leaves the revision to it. A change
// that was announced before earlier changes would make a watch skip those.
func (f *Feed) postponeLocked(r fsm.Revision) bool {
	if f.unreported != 0 {
		f.unreported = max(f.unreported, r)
	}
	return f.unreported != 0
}

// announceUnreported announces the changes that the local replica has not reported, from its history.
func (f *Feed) announceUnreported() {
	q := &wire.ChangesRequest{KeysOnly: true}
	for f.rt.Ctx.Err() == nil {
		announced, upTo := f.unannounced()
		if upTo == 0 {
			return
		}
		if q.GetFrom() <= uint64(announced) {
			q.From = uint64(announced) + 1
			q.Skip = 0
		}
		page := f.localChanges(f.rt.Ctx, q)
		if !Advances(q, page) { // The history is compacted, or the replica has stopped.
			f.announceUnknown(upTo)
			continue
		}
		f.ApplyPage(page)
		q.From = page.GetNext()
		q.Skip = page.GetSkip()
	}
}

// unannounced returns the revisions between which announceUnreported has work. If there is none, upTo
// is zero, and the local replica's reports count again.
func (f *Feed) unannounced() (announced, upTo fsm.Revision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unreported <= f.announced {
		f.unreported = 0
	}
	return f.announced, f.unreported
}

// Advances reports whether page, which may be nil, takes the reader of q further in the history.
func Advances(q *wire.ChangesRequest, page *wire.ChangesPage) bool {
	return page.GetNext() > q.GetFrom() || page.GetSkip() > q.GetSkip()
}
