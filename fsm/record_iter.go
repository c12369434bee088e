package fsm

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// A recordIter iterates, in either direction, over the records as of a revision. It merges the
// current records with the keys that have changed since, and visits each key once. Finding those
// keys takes a scan of the history, which it puts off until a change affects the listing.
type recordIter struct {
	view
	q           ListQuery
	it          *pebble.Iterator // over the present records
	valid       bool             // the iterator is at a record
	step        func() bool      // advances the iterator
	changed     *changedKeys     // nil until the history has been read
	nextChanged firstChange      // the next changed key; empty if there is none
}

func (v view) newRecordIter(q ListQuery, deletions *recentDeletions) (*recordIter, error) {
	o := pebble.IterOptions{LowerBound: v.gen.recordKey(nil, q.From), UpperBound: v.gen.key(nil, kindRecord+1)}
	if len(q.To) > 0 {
		o.UpperBound = v.gen.recordKey(nil, q.To)
	}
	it, err := v.snap.NewIter(&o)
	if err != nil {
		return nil, err
	}
	l := &recordIter{view: v, q: q, it: it}
	if q.Reverse {
		l.step, l.valid = it.Prev, it.Last()
	} else {
		l.step, l.valid = it.Next, it.First()
	}
	visitsEveryKey := q.At == v.counters.revision || q.isOneKey() && l.valid
	if visitsEveryKey || !deletions.mayAffect(&q) {
		return l, nil
	}
	if err := l.readHistory(); err != nil {
		return nil, errors.Join(err, it.Close())
	}
	l.nextChanged = l.changed.next(&q, "")
	return l, nil
}

func (l *recordIter) readHistory() error {
	l.changed = l.listCache.take(l.q, l.version())
	return l.changed.update(l.view)
}

// each calls visit with each record until visit returns false. The row may lack its value, and is
// valid only during the call. A record for which visit returns false stays the next record.
func (l *recordIter) each(visit func(*row) (more bool, err error)) error {
	var r row
	for (l.valid || l.nextChanged.key != "") && l.it.Error() == nil {
		existed, err := l.peek(&r)
		if err != nil {
			return err
		}
		if existed && !l.cleanups.isDead(&r, l.q.At) {
			if more, err := visit(&r); !more || err != nil {
				return err
			}
		}
		l.advance()
	}
	return l.it.Error()
}

// countRest counts the remaining records. It decodes none if every stored record is in the listing.
func (l *recordIter) countRest() (n int, err error) {
	if l.q.At < l.counters.revision || len(l.cleanups.bySession) > 0 {
		err = l.each(func(*row) (bool, error) {
			n++
			return true, nil
		})
		return n, err
	}
	for ; l.valid; l.valid = l.step() {
		n++
	}
	return n, l.it.Error()
}

// peek sets r to the record that the next key had at the listing's revision, if it had any.
func (l *recordIter) peek(r *row) (existed bool, err error) {
	if l.compareKeys() > 0 {
		stored, err := l.it.ValueAndErr()
		if err != nil {
			return false, err
		}
		*r, err = peekRow(l.it.Key()[prefixLen+1:], stored)
		if err != nil || r.Mod <= l.q.At {
			return true, err
		}
		if err := l.mergeChangesFrom(string(r.Key)); err != nil {
			return false, err
		}
	}
	if !l.nextChanged.existed {
		return false, nil
	}
	*r, err = l.rowBefore(l.nextChanged)
	return true, err
}

// mergeChangesFrom reads the history when the listing meets its first changed key.
func (l *recordIter) mergeChangesFrom(key string) error {
	if err := l.readHistory(); err != nil {
		return err
	}
	first, found := l.changed.changes.Get(firstChange{key: key})
	if !found {
		return fmt.Errorf("%w: the history lacks a change of %q after revision %d", ErrCorrupt, key, l.q.At)
	}
	l.nextChanged = first
	return nil
}

// advance moves past the key that peek has read.
func (l *recordIter) advance() {
	order := l.compareKeys()
	if order >= 0 {
		l.valid = l.step()
	}
	if order <= 0 {
		l.nextChanged = l.changed.next(&l.q, l.nextChanged.key)
	}
}

// compareKeys compares the next changed key with the iterator's key, in the direction of the
// listing. A key that does not exist comes last.
func (l *recordIter) compareKeys() int {
	switch {
	case l.nextChanged.key == "":
		return 1
	case !l.valid:
		return -1
	case l.q.Reverse:
		return bytes.Compare(l.it.Key()[prefixLen+1:], []byte(l.nextChanged.key))
	}
	return bytes.Compare([]byte(l.nextChanged.key), l.it.Key()[prefixLen+1:])
}

// rowBefore returns the record that the change replaced or deleted.
func (l *recordIter) rowBefore(fc firstChange) (row, error) {
	if e := l.pending.at(fc.historyPos); e != nil {
		old := *e.old
		old.Key, old.Age = e.key, 0 // as in the stored history
		return old, nil
	}
	stored, err := l.seeker.get(l.gen.changeKey(l.seeker.key[:0], fc.rev, fc.n))
	if err != nil {
		return row{}, err
	}
	e, err := decodeEdit(fc.rev, fc.n, stored)
	switch {
	case err != nil:
		return row{}, err
	case e.old == nil:
		return row{}, fmt.Errorf("%w: change %d.%d changed", ErrCorrupt, fc.rev, fc.n)
	}
	return *e.old, nil
}
