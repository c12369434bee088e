package fsm

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// An ending is the deletion of an ended session's ephemeral records.
//
// The records cease to exist at the revision of the session's end. But from format 2 on, one
// operation removes only a bounded number of them from the storage, and Sweep operations remove the
// rest. Until then the remaining records are dead, and these rules keep the end atomic:
//
//   - Reads at or after the revision skip dead records.
//   - An operation that meets a dead record removes it first, under the revision of the ending.
//   - The revision's history is incomplete. Changes stops before it, and Compact does not pass it.
type ending struct {
	session Token
	rev     Revision
	at      int64  // wall clock of the batch that ended the session
	next    uint32 // number of the next change; each session of a revision has its own range
	left    uint32 // records that are still stored
	// after is a key up to which all records have been removed. It only saves skipping their
	// tombstones, and is not stored.
	after []byte
}

func (e *ending) isGone() bool { return e.left == 0 }

// endings are the unfinished endings. The zero value is empty.
type endings struct {
	bySession map[Token]*ending
	order     tombstoneList[*ending] // by revision, then by session
}

func (s *endings) add(e *ending) {
	if s.bySession == nil {
		s.bySession = map[Token]*ending{}
	}
	s.bySession[e.session] = e
	s.order.add(e)
}

// of returns the ending that has deleted a stored record, or nil if the record is alive or nil.
func (s *endings) of(r *row) *ending {
	if r == nil || r.Session == 0 {
		return nil
	}
	return s.bySession[r.Session]
}

// dead reports whether a stored record had been deleted by revision at.
func (s *endings) dead(r *row, at Revision) bool {
	e := s.of(r)
	return e != nil && e.rev <= at
}

// complete returns the last revision, up to now, such that the history from revision from to that
// revision is complete.
func (s *endings) complete(from, now Revision) Revision {
	for e := range s.order.all {
		if e.rev >= from {
			return e.rev - 1
		}
	}
	return now
}

// A budget is the work that one operation may still do for endings.
type budget struct{ records, bytes int }

func (b *budget) spent() bool { return b.records <= 0 || b.bytes <= 0 }

func (t *txn) newBudget() *budget {
	if t.st.counters.version < 2 {
		return &budget{math.MaxInt, math.MaxInt}
	}
	return &budget{t.m.options.sweepStep, MaxDeletedBytes}
}

// deleteEphemeral deletes the records attached to the ended sessions, ordered by session and key,
// under one revision. It returns that revision, or zero if there were no records.
func (t *txn) deleteEphemeral(ended []*session) uint64 {
	owners := slices.DeleteFunc(slices.Clone(ended), func(s *session) bool { return s.ephemeral == 0 })
	if len(owners) == 0 {
		return 0
	}
	slices.SortFunc(owners, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
	t.readable()
	rev, b, n := t.revise(), t.newBudget(), uint32(0)
	for _, s := range owners {
		e := &ending{session: s.id, rev: Revision(rev), at: t.edits.at, next: n, left: uint32(s.ephemeral)}
		n += e.left
		if t.advance(e, b); e.left > 0 {
			t.st.endings.add(e)
			t.st.counters.endings++
			t.keepEnding(e)
		}
	}
	return rev
}

// sweepEndings continues the oldest endings.
func (t *txn) sweepEndings() {
	t.readable()
	b := t.newBudget()
	for e := range t.st.endings.order.all {
		if b.spent() || t.err != nil {
			return
		}
		t.advance(e, b)
		t.keepEnding(e)
	}
}

// advance removes as many records of an ending as the budget allows. The batch must be readable.
func (t *txn) advance(e *ending, b *budget) {
	if b.spent() {
		return
	}
	rows, err := t.attached(e, b)
	if err != nil {
		t.broken(err)
		return
	}
	e.after = rows[len(rows)-1].Key
	t.bury(e, rows...)
}

// attached returns the next records of an ending, at least one, and charges them to the budget.
func (t *txn) attached(e *ending, b *budget) (rows []*row, err error) {
	it, err := t.batch.NewIter(&pebble.IterOptions{
		LowerBound: t.sp.ephemeral(nil, e.session, e.after), UpperBound: Successor(t.sp.ephemeral(nil, e.session, nil)),
	})
	if err != nil {
		return nil, err
	}
	records := seeker{src: t.batch}
	defer func() { err = errors.Join(records.closeAfter(err), it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		key := it.Key()[spaceLen+1+8:]
		stored, err := records.get(t.sp.record(records.key[:0], key))
		if err != nil {
			return nil, err
		}
		r, err := decodeRow(key, stored)
		if err != nil {
			return nil, err
		}
		rows = append(rows, r)
		b.records, b.bytes = b.records-1, b.bytes-len(r.Value)
		if b.spent() || len(rows) == int(e.left) {
			return rows, nil
		}
	}
	return nil, cmp.Or(it.Error(), fmt.Errorf("%w: session %d lacks %d of its records", ErrCorrupt, e.session, int(e.left)-len(rows)))
}

// bury removes dead records of an ending and adds their deletion to its revision. The changes go
// straight into the batch, because pending edits must be in the order of their revisions.
func (t *txn) bury(e *ending, rows ...*row) {
	changes := make(pendingEdits, len(rows))
	for i, r := range rows {
		changes[i] = edit{e.rev, e.next, e.at, r.Key, r, nil}
		e.next, e.left = e.next+1, e.left-1
		t.unset(t.sp.ephemeral(t.key[:0], e.session, r.Key))
		t.announce(&changes[i])
	}
	if err := changes.write(t.batch, t.sp); err != nil {
		t.broken(err)
	}
}

// alive returns a stored record unless it is dead. It buries a dead record and returns nil.
func (t *txn) alive(r *row) *row {
	e := t.st.endings.of(r)
	if e == nil {
		return r
	}
	t.bury(e, r)
	t.keepEnding(e)
	return nil
}

// keepEnding writes an ending that the state lists, or forgets it if it has finished.
func (t *txn) keepEnding(e *ending) {
	key := t.sp.number(t.key[:0], kindEnding, uint64(e.session))
	if e.left > 0 {
		t.val = appendEnding(t.val[:0], e)
		t.set(key)
		return
	}
	t.unset(key)
	delete(t.st.endings.bySession, e.session)
	t.st.endings.order.noteGone(1)
	t.st.counters.endings--
	t.out.Completed = true
}

func appendEnding(b []byte, e *ending) []byte {
	b = binary.AppendUvarint(append(b, layout), uint64(e.rev))
	b = binary.AppendUvarint(b, uint64(e.at))
	b = binary.AppendUvarint(b, uint64(e.next))
	return binary.AppendUvarint(b, uint64(e.left))
}

func decodeEnding(rest, value []byte) (*ending, error) {
	id, _, err := parseNumbers(rest, 1)
	if err != nil {
		return nil, err
	}
	r := read(value)
	e := &ending{session: Token(id), rev: r.revision(), at: int64(r.uint()), next: r.uint32(), left: r.uint32()}
	r.bad = r.bad || id == 0 || e.left == 0 || e.next+e.left < e.next
	return e, r.done("end of a session")
}

// readEndings reads the endings that belong to the counters c.
func readEndings(src source, sp space, c counters) (s endings, err error) {
	if c.endings == 0 {
		return s, nil
	}
	err = eachBetween(src, sp.start(nil, kindEnding), sp.start(nil, kindEnding+1), func(suffix, value []byte) error {
		e, err := decodeEnding(suffix[1:], value)
		if err != nil {
			return err
		}
		if e.rev < c.oldest || e.rev > c.revision {
			return fmt.Errorf("%w: session %d ended at revision %d, outside the history", ErrCorrupt, e.session, e.rev)
		}
		s.add(e)
		return nil
	})
	if n := s.order.len(); err == nil && n != int(c.endings) {
		err = fmt.Errorf("%w: %d unfinished ends of sessions, not %d", ErrCorrupt, n, c.endings)
	}
	s.order.sort(func(a, b *ending) int { return cmp.Or(cmp.Compare(a.rev, b.rev), cmp.Compare(a.session, b.session)) })
	return s, err
}
