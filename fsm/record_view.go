package fsm

import "github.com/cockroachdb/pebble/v2"

// A view reads the config records and their history as of one instant between two entries. It is
// valid only during the callback that receives it.
type view struct {
	snap      source
	pending   pendingEdits // newer than everything in snap; included in counters
	gen       generationPrefix
	counters  counters
	cleanups  cleanupSet
	seeker    *seeker // reads from snap
	listCache *changedKeysCache
}

// withCurrentView calls fn with a current view whose snap includes the pending edits.
func (m *Machine) withCurrentView(fn func(view) error) error {
	gen, err := m.keyspace.enter()
	if err != nil {
		return err
	}
	defer m.keyspace.leave()
	if pending := m.loadPending(); len(pending) > 0 {
		return m.withOverlay(gen, pending, fn)
	}
	return m.withSnapshotView(gen, nil, fn)
}

// withRangeView calls fn with a current view whose snap includes the pending records in q's range.
// Their history and separate values stay in view.pending.
func (m *Machine) withRangeView(q *ListQuery, fn func(view) error) error {
	gen, err := m.keyspace.enter()
	if err != nil {
		return err
	}
	defer m.keyspace.leave()
	pending := m.loadPending()
	inRange := pending.within(q)
	if len(inRange) == 0 {
		return m.withSnapshotView(gen, pending, fn)
	}
	return m.withBatchView(gen, pending, func(v view, b *pebble.Batch) error {
		if len(v.pending) > 0 { // The storage has all earlier edits by now.
			if err := inRange.after(v.pending[0].rev-1).writeRecords(b, gen); err != nil {
				return err
			}
		}
		return fn(v)
	})
}

// withSnapshotView calls fn with a view of a storage snapshot. The pending edits stay in
// view.pending, so reads of view.snap do not see them.
func (m *Machine) withSnapshotView(gen generationPrefix, pending pendingEdits, fn func(view) error) error {
	snap := m.db.NewSnapshot()
	defer snap.Close()
	return withView(snap, gen, pending, &m.listCache, fn)
}

// withView calls fn with a view of snap and of the pending edits that are newer than snap.
func withView(snap source, gen generationPrefix, pending pendingEdits, cache *changedKeysCache, fn func(view) error) error {
	now, err := readCounters(snap, gen)
	if err != nil {
		return err
	}
	cleanups, err := readCleanups(snap, gen, now)
	if err != nil {
		return err
	}
	pending = pending.after(now.revision)
	if len(pending) > 0 {
		now.revision = pending[len(pending)-1].rev
	}
	v := view{snap: snap, pending: pending, gen: gen, counters: now, cleanups: cleanups, seeker: &seeker{src: snap}, listCache: cache}
	return v.seeker.closeAfter(fn(v))
}

// recordAt returns the record of key as of a revision that the view reaches, or ErrNotFound.
func (v view) recordAt(key []byte, at Revision) (Record, error) {
	r, err := getRow(v.snap, v.gen, key)
	mayHaveChanged := at < v.counters.revision && (r == nil || r.Mod > at)
	if err == nil && mayHaveChanged {
		_, err = v.walkKeyHistory(key, at+1, 0, scanLimit{unlimited: true}, func(e edit) (bool, error) {
			r = e.old
			return true, nil
		})
	}
	switch {
	case err != nil:
		return Record{}, err
	case r == nil || v.cleanups.isDead(r, at):
		return Record{}, ErrNotFound
	}
	return v.fullRecord(r)
}

// change returns a decoded change with its values.
func (v view) change(e edit) (c Change, err error) {
	c = Change{Revision: e.rev, At: e.at, Deleted: e.rec == nil, Record: Record{Key: e.key, Mod: e.rev}}
	if e.old != nil {
		prev, err := v.fullRecord(e.old)
		if err != nil {
			return c, err
		}
		c.Prev = &prev
	}
	if e.rec != nil {
		c.Record, err = v.fullRecord(e.rec)
	}
	return c, err
}
