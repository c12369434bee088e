package fsm

// view is the config records and their history at one instant.
type view struct {
	snap      source
	later     pendingEdits // newer than everything in snap; included in now
	sp        space
	now       counters
	endings   endings
	seeker    *seeker // reads from snap
	lookbacks *lookbacks
}

// look calls fn with a current view whose snap includes the pending edits.
func (m *Machine) look(fn func(view) error) error {
	sp, err := m.keyspace.enter()
	if err != nil {
		return err
	}
	defer m.keyspace.leave()
	if u := m.loadPending(); len(u) > 0 {
		return m.withOverlay(sp, u, fn)
	}
	return m.beside(sp, nil, fn)
}

// beside calls fn with a view of the storage and u.
func (m *Machine) beside(sp space, u pendingEdits, fn func(view) error) error {
	snap := m.db.NewSnapshot()
	defer snap.Close()
	return withView(snap, sp, u, &m.lookbacks, fn)
}

// withView calls fn with a view of snap and of the edits in u that are newer than snap.
func withView(snap source, sp space, u pendingEdits, cache *lookbacks, fn func(view) error) error {
	now, err := readCounters(snap, sp)
	if err != nil {
		return err
	}
	ends, err := readEndings(snap, sp, now)
	if err != nil {
		return err
	}
	if u = u.after(now.revision); len(u) > 0 {
		now.revision = u[len(u)-1].rev
	}
	v := view{snap: snap, later: u, sp: sp, now: now, endings: ends, seeker: &seeker{src: snap}, lookbacks: cache}
	return v.seeker.closeAfter(fn(v))
}

// recordAt returns the record of key as of a revision that the view reaches, or ErrNotFound.
func (v view) recordAt(key []byte, at Revision) (Record, error) {
	r, err := getRow(v.snap, v.sp, key)
	if err == nil && at < v.now.revision && (r == nil || r.Mod > at) {
		_, err = v.trace(key, at+1, 0, search{endless: true}, func(e edit) (bool, error) {
			r = e.old
			return true, nil
		})
	}
	switch {
	case err != nil:
		return Record{}, err
	case r == nil || v.endings.dead(r, at):
		return Record{}, ErrNotFound
	}
	return v.whole(r)
}

// change returns a decoded change with its values.
func (v view) change(e edit) (c Change, err error) {
	c = Change{Revision: e.rev, At: e.at, Deleted: e.rec == nil, Record: Record{Key: e.key, Mod: e.rev}}
	if e.old != nil {
		prev, err := v.whole(e.old)
		if err != nil {
			return c, err
		}
		c.Prev = &prev
	}
	if e.rec != nil {
		c.Record, err = v.whole(e.rec)
	}
	return c, err
}
