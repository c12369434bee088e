package feed

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/shard/query"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// minGroupSize is the number of watches of one prefix from which they share pages and are paced.
// Fewer watches multiply the work of a write only a little.
const minGroupSize = 8

// Limits on the pages that a group retains for its slower watches.
const (
	maxSharedPages = 256
	maxSharedMiB   = 32  // and at most 1 MiB per watch
	changeOverhead = 300 // bytes of memory for a decoded change, besides its keys and values
)

// The estimated CPU time of a watch's steps. The groups of a node together get one part in
// groupCPUShare of its processors. Estimates are used because a measured time would include the
// time for which a consumer blocks.
const (
	groupCPUShare = 6
	turnCost      = 2 * time.Microsecond
	readCost      = 30 * time.Microsecond
	eventCost     = 200 * time.Nanosecond
	decodeCost    = time.Microsecond // of a change or a listed record
	kibCost       = 300 * time.Nanosecond
)

var errSharedRead = errors.New("another watch could not read the changes")

// A watchGroup is the state that the watches of one prefix share. Its bytes field is the total size
// of the pages that it retains.
type watchGroup struct {
	// atGate lets one watch at a time wait at the node's rate gate, so that prefixes take turns and a large
	// group does not delay a small one.
	atGate syncx.Mutex

	mu    sync.Mutex    // guards the fields below, and sharedPage.unread
	pages []*sharedPage // oldest first, including those that are being read
	bytes int
}

// A sharedPage is one read of the history. The fields page and bytes are set, under the group's
// mutex, before done is closed.
type sharedPage struct {
	from   uint64
	skip   uint32
	done   chan struct{}
	page   *wire.ChangesPage // nil if the read failed
	bytes  int
	unread int // watches that may still want the page
}

// Read returns the next page of changes for a watch of the subscription's prefix. It retries until
// ctx ends, and the watches that reach no replica share a probe. If shared is true, other watches use
// the same changes, and the caller must copy what it hands out.
func (w *Subscription) Read(ctx context.Context, q *wire.ChangesRequest, attempt *AdaptiveTimeout) (page *wire.ChangesPage, shared bool, err error) {
	place := w.f.retries.Begin(struct{}{})
	defer place.End()
	for {
		start := time.Now()
		page, shared, err = w.readOnce(ctx, q, attempt.Limit)
		attempt.Observe(err, time.Since(start))
		if err == nil && ctx.Err() == nil {
			place.Accepted()
			w.f.Scanned.Add(max(page.GetNext(), q.GetFrom()) - q.GetFrom())
			return page, shared, nil
		}
		// No replica is reachable, or the page is large and the network is slow.
		if err := place.Wait(ctx, base.MaxPause, nil); err != nil {
			return nil, false, err
		}
	}
}

// readOnce is one attempt of Read.
func (w *Subscription) readOnce(ctx context.Context, q *wire.ChangesRequest, limit time.Duration) (page *wire.ChangesPage, shared bool, err error) {
	watches := int(w.waiters.Load())
	if watches < minGroupSize {
		page, err = w.f.Changes(ctx, q, limit)
		return page, false, err
	}
	p, mine := w.group.find(q, watches)
	if mine {
		err = w.throttle(ctx, readCost)
		if err == nil {
			page, err = w.f.Changes(ctx, q, limit)
		}
		w.group.finish(p, page, min(watches, maxSharedMiB)<<20)
		if err != nil {
			return nil, false, err
		}
	}
	select {
	case <-p.done:
	case <-ctx.Done():
		return nil, false, syncx.Cause(ctx)
	}
	if p.page == nil { // The other watch's read failed, perhaps only because that watch ended.
		return nil, false, errSharedRead
	}
	page = p.rest(q.GetFrom())
	n := len(page.GetChanges())
	cost := turnCost + time.Duration(n)*eventCost + time.Duration(p.bytes/max(len(p.page.GetChanges()), 1)*n>>10)*kibCost
	if mine {
		cost += time.Duration(n) * decodeCost
	}
	return page, true, w.throttle(ctx, cost)
}

// ThrottleListing waits until a watch may fetch a page of a listing. A group falls behind the history
// together, and would otherwise list all at once.
func (w *Subscription) ThrottleListing(ctx context.Context) error {
	if w == nil || w.waiters.Load() < minGroupSize {
		return nil
	}
	return w.throttle(ctx, query.PageRecords*decodeCost)
}

// throttle waits until the watch may do work of the given cost.
func (w *Subscription) throttle(ctx context.Context, cost time.Duration) error {
	if err := w.group.atGate.Lock(ctx); err != nil {
		return err
	}
	defer w.group.atGate.Unlock()
	return w.f.rt.Watchers.Wait(ctx, cost*groupCPUShare/time.Duration(w.f.processors))
}

// find returns a page that answers q. If there is none, it returns a new page, which the caller
// must read and finish.
func (g *watchGroup) find(q *wire.ChangesRequest, watches int) (p *sharedPage, mine bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range slices.Backward(g.pages) {
		if p.covers(q) {
			p.unread--
			if p.unread <= 0 {
				g.dropLocked(p)
			}
			return p, false
		}
	}
	p = &sharedPage{from: q.GetFrom(), skip: q.GetSkip(), done: make(chan struct{}), unread: watches - 1}
	g.pages = append(g.pages, p)
	return p, true
}

// finish publishes the result of a read. Only a page that moves a watch forward is retained,
// because any other is outdated by the next change.
func (g *watchGroup) finish(p *sharedPage, page *wire.ChangesPage, maxBytes int) {
	bytes := page.SizeVT() + len(page.GetChanges())*changeOverhead
	g.mu.Lock()
	defer g.mu.Unlock()
	defer close(p.done)
	if page.GetNext() <= p.from && page.GetSkip() <= p.skip {
		g.dropLocked(p)
	}
	p.page, p.bytes = page, bytes
	if slices.Contains(g.pages, p) {
		g.bytes += bytes
	}
	for len(g.pages) > maxSharedPages || g.bytes > maxBytes {
		g.dropLocked(g.pages[0])
	}
}

// clear drops all pages.
func (g *watchGroup) clear() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pages, g.bytes = nil, 0
}

func (g *watchGroup) dropLocked(p *sharedPage) {
	if i := slices.Index(g.pages, p); i >= 0 {
		g.pages, g.bytes = slices.Delete(g.pages, i, i+1), g.bytes-p.bytes
	}
}

// rest returns the part of the page from the revision on.
func (p *sharedPage) rest(from uint64) *wire.ChangesPage {
	all := p.page
	i, _ := slices.BinarySearchFunc(all.GetChanges(), from, func(c *wire.Change, r uint64) int { return cmp.Compare(c.GetRevision(), r) })
	return &wire.ChangesPage{Changes: all.GetChanges()[i:], Next: all.GetNext(), Skip: all.GetSkip(), Revision: all.GetRevision(), Compacted: all.GetCompacted()}
}

// covers reports whether q begins where the page begins, or at a whole revision within the page.
// The caller holds the group's mutex.
func (p *sharedPage) covers(q *wire.ChangesRequest) bool {
	if p.from == q.GetFrom() && p.skip == q.GetSkip() {
		return true
	}
	return q.GetSkip() == 0 && p.from < q.GetFrom() && q.GetFrom() < p.page.GetNext()
}
