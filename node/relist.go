package node

import (
	"context"
	"errors"
)

// known is what the consumer of a watch knows about a record.
type known struct {
	mod   Revision // revision of the record's last change
	round int      // the last listing that contained the record or preceded its change
}

// note records an event that the consumer has seen, if relisting is enabled.
func (w *watch) note(e Event) {
	switch {
	case w.told == nil:
	case e.Type == EventDelete:
		delete(w.told, e.Record.Key)
	default:
		w.told[e.Record.Key] = known{e.Record.Mod, w.round}
	}
}

// list takes a fresh listing, yields what the consumer does not know yet, and continues the watch
// from that revision. With Relist, it starts over if the consumer was so slow that the listing's
// revision was compacted.
func (w *watch) list(ctx context.Context) (more bool, err error) {
	for {
		more, err = w.listOnce(ctx)
		// The cause of ctx may be another watch's ErrCompacted.
		if w.told == nil || ctx.Err() != nil || !errors.Is(err, ErrCompacted) {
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
	within := w.s.n.ampleTime()
	// A user is waiting to learn whether the watch starts. The node's own watches would only retry.
	if !w.begun && !w.s.system {
		within = w.s.n.c.RequestTimeout
	}
	var l *Listing
	if err := w.patiently(ctx, func() (err error) { l, err = fresh.list(ctx, w.prefix, o, within); return err }); err != nil {
		return false, err
	}
	w.begun, l.within = true, w.s.n.ampleTime()
	w.round++
	page := l.first
	l.first = nil // Do not retain the page; the consumer may be slow.
	for {
		for _, r := range page.GetRecords() {
			if !w.tellListed(l.Revision, recordOf(r)) {
				return false, nil
			}
		}
		q := l.following(page)
		if q == nil {
			break
		}
		if err := w.patiently(ctx, func() (err error) { page, err = l.page(q, 0); return err }); err != nil {
			return false, err
		}
	}
	for key, k := range w.told {
		if k.round == w.round {
			continue
		}
		delete(w.told, key)
		if !w.yield(Event{Type: EventDelete, Revision: l.Revision, Record: Record{Key: key}, More: true, Listed: true}, nil) {
			return false, nil
		}
	}
	w.next, w.skip = l.Revision+1, 0
	return w.yield(Event{Type: EventSynced, Revision: l.Revision}, nil), nil
}

// tellListed yields a record of a listing, unless the consumer already knows it. It reports whether
// to continue.
func (w *watch) tellListed(at Revision, r Record) bool {
	if w.told != nil {
		k, ok := w.told[r.Key]
		w.told[r.Key] = known{r.Mod, w.round}
		if ok && k.mod == r.Mod {
			return true
		}
	}
	return w.yield(Event{Type: EventPut, Revision: at, Record: r, More: true, Listed: true}, nil)
}

// patiently runs an operation that needs the shard's owner, retrying until there is one. Before the
// watch has started, it tries only once.
func (w *watch) patiently(ctx context.Context, do func() error) error {
	for {
		err := do()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !w.begun || !errors.Is(err, ErrNoQuorum) {
			return err
		}
		sleep(ctx, lastPause)
	}
}
