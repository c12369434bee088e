package node

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// knownRecord is what the consumer of a watch knows about a record.
type knownRecord struct {
	mod     Revision // revision of the record's last change
	listing int      // the last listing that contained the record or preceded its change
}

// remember records an event that the consumer has seen, if relisting is enabled.
func (w *watch) remember(e Event) {
	switch {
	case w.knownRecords == nil:
	case e.Type == EventDelete:
		delete(w.knownRecords, e.Record.Key)
	default:
		w.knownRecords[e.Record.Key] = knownRecord{e.Record.Mod, w.listings}
	}
}

// list takes a fresh listing, yields what the consumer does not know yet, and continues the watch
// from that revision. With Relist, it starts over if the consumer was so slow that the listing's
// revision was compacted.
func (w *watch) list(ctx context.Context) (more bool, err error) {
	for {
		more, err = w.listOnce(ctx)
		// The cause of ctx may be another watch's ErrCompacted.
		if w.knownRecords == nil || ctx.Err() != nil || !errors.Is(err, ErrCompacted) {
			return more, err
		}
	}
}

func (w *watch) listOnce(ctx context.Context) (more bool, err error) {
	fresh := *w.s
	fresh.stale = 0
	o := &ListOptions{}
	if w.o.exact {
		o.To = w.prefix + "\x00" // the smallest key after this one
	}
	timeout := w.s.n.rt.MaxAttemptTimeout()
	var l *Listing
	if err := w.retryUntilOwner(ctx, func() (err error) { l, err = fresh.list(ctx, w.prefix, o, timeout); return err }); err != nil {
		return false, err
	}
	w.started, l.pageTimeout = true, w.s.n.rt.MaxAttemptTimeout()
	w.listings++
	page := l.first
	l.first = nil // Do not retain the page; the consumer may be slow.
	for {
		for _, r := range page.GetRecords() {
			if !w.emitListed(l.Revision, recordOf(r)) {
				return false, nil
			}
		}
		q := l.nextPageRequest(page)
		if q == nil {
			break
		}
		if err := w.retryUntilOwner(ctx, func() (err error) { page, err = l.fetchPage(q, 0); return err }); err != nil {
			return false, err
		}
	}
	for key, k := range w.knownRecords {
		if k.listing == w.listings {
			continue
		}
		delete(w.knownRecords, key)
		if !w.yield(Event{Type: EventDelete, Revision: l.Revision, Record: Record{Key: key}, More: true, Listed: true}, nil) {
			return false, nil
		}
	}
	w.next, w.skip = l.Revision+1, 0
	return w.yield(Event{Type: EventSynced, Revision: l.Revision}, nil), nil
}

// emitListed yields a record of a listing, unless the consumer already knows it. It reports whether
// to continue.
func (w *watch) emitListed(at Revision, r Record) bool {
	if w.knownRecords != nil {
		k, ok := w.knownRecords[r.Key]
		w.knownRecords[r.Key] = knownRecord{r.Mod, w.listings}
		if ok && k.mod == r.Mod {
			return true
		}
	}
	return w.yield(Event{Type: EventPut, Revision: at, Record: r, More: true, Listed: true}, nil)
}

// retryUntilOwner fetches a page of a listing from the shard's owner, retrying until there is one.
func (w *watch) retryUntilOwner(ctx context.Context, do func() error) error {
	for {
		err := w.subscription.ThrottleListing(ctx)
		if err == nil {
			err = do()
		}
		switch {
		case ctx.Err() != nil && !w.started:
			return w.g.router.GaveUp(ctx, "list", false)
		case ctx.Err() != nil:
			return syncx.Cause(ctx)
		case !errors.Is(err, ErrNoQuorum):
			return err
		}
		syncx.Sleep(ctx, base.MaxPause)
	}
}
