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

// A sessionCleanup is the deletion of an ended session's ephemeral records.
//
// The records cease to exist at the revision of the session's end. But from format 2 on, one
// operation removes only a bounded number of them from the storage, and Sweep operations remove the
// rest. Until then the remaining records are dead, and these rules keep the end atomic:
//
//   - Reads at or after the revision skip dead records.
//   - An operation that meets a dead record removes it first, under the revision of the cleanup.
//   - The revision's history is incomplete. Changes stops before it, and Compact does not pass it.
type sessionCleanup struct {
	session   Token
	rev       Revision
	at        int64  // wall clock of the batch that ended the session
	next      uint32 // number of the next change; each session of a revision has its own range
	remaining uint32 // records that are still stored
	// after is a key up to which all records have been removed. It only saves skipping their
	// tombstones, and is not stored.
	after []byte
}

func (sc *sessionCleanup) isGone() bool { return sc.remaining == 0 }

// A cleanupSet holds the unfinished session cleanups. Both fields list the same cleanups, each of
// which has records remaining. The zero value is empty.
type cleanupSet struct {
	bySession map[Token]*sessionCleanup
	order     tombstoneList[*sessionCleanup] // by revision, then by session
}

func (s *cleanupSet) add(sc *sessionCleanup) {
	if s.bySession == nil {
		s.bySession = map[Token]*sessionCleanup{}
	}
	s.bySession[sc.session] = sc
	s.order.add(sc)
}

// of returns the cleanup that has deleted a stored record, or nil if the record is alive or nil.
func (s *cleanupSet) of(r *row) *sessionCleanup {
	if r == nil || r.Session == 0 {
		return nil
	}
	return s.bySession[r.Session]
}

// isDead reports whether a stored record had been deleted by revision at.
func (s *cleanupSet) isDead(r *row, at Revision) bool {
	sc := s.of(r)
	return sc != nil && sc.rev <= at
}

// completeRevision returns the last revision, up to now, such that the history from revision from
// to that revision is complete.
func (s *cleanupSet) completeRevision(from, now Revision) Revision {
	for sc := range s.order.all {
		if sc.rev >= from {
			return sc.rev - 1
		}
	}
	return now
}

// A sweepBudget is the work that one operation may still do for session cleanups. It counts records
// and bytes, never time, so that all replicas stop at the same record.
type sweepBudget struct{ records, bytes int }

func (b *sweepBudget) spent() bool { return b.records <= 0 || b.bytes <= 0 }

func (ab *applyBatch) newBudget() *sweepBudget {
	if ab.state.counters.version < 2 {
		return &sweepBudget{math.MaxInt, math.MaxInt}
	}
	return &sweepBudget{ab.m.options.sweepStep, MaxDeletedBytes}
}

// deleteEphemeral deletes the records attached to the ended sessions, ordered by session and key,
// under one revision. It returns that revision, or zero if there were no records.
func (ab *applyBatch) deleteEphemeral(ended []*session) uint64 {
	owners := slices.DeleteFunc(slices.Clone(ended), func(s *session) bool { return s.ephemeral == 0 })
	if len(owners) == 0 {
		return 0
	}
	slices.SortFunc(owners, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
	ab.makeReadable()
	rev, b, n := ab.nextRevision(), ab.newBudget(), uint32(0)
	for _, s := range owners {
		sc := &sessionCleanup{session: s.id, rev: Revision(rev), at: ab.editCursor.at, next: n, remaining: uint32(s.ephemeral)}
		n += sc.remaining
		ab.advanceCleanup(sc, b)
		if sc.remaining > 0 {
			ab.state.cleanups.add(sc)
			ab.state.counters.cleanups++
			ab.saveCleanup(sc)
		}
	}
	return rev
}

// sweepSessions continues the oldest session cleanups.
func (ab *applyBatch) sweepSessions() {
	ab.makeReadable()
	b := ab.newBudget()
	for sc := range ab.state.cleanups.order.all {
		if b.spent() || ab.err != nil {
			return
		}
		ab.advanceCleanup(sc, b)
		ab.saveCleanup(sc)
	}
}

// advanceCleanup removes as many records of a cleanup as the budget allows. The batch must be
// readable.
func (ab *applyBatch) advanceCleanup(sc *sessionCleanup, b *sweepBudget) {
	if b.spent() {
		return
	}
	rows, err := ab.nextDeadRows(sc, b)
	if err != nil {
		ab.fail(err)
		return
	}
	sc.after = rows[len(rows)-1].Key
	ab.purgeDead(sc, rows...)
}

// nextDeadRows returns the next records of a cleanup, at least one, and charges them to the budget.
func (ab *applyBatch) nextDeadRows(sc *sessionCleanup, b *sweepBudget) (rows []*row, err error) {
	it, err := ab.batch.NewIter(&pebble.IterOptions{
		LowerBound: ab.gen.ephemeralKey(nil, sc.session, sc.after), UpperBound: Successor(ab.gen.ephemeralKey(nil, sc.session, nil)),
	})
	if err != nil {
		return nil, err
	}
	records := seeker{src: ab.batch}
	defer func() { err = errors.Join(records.closeAfter(err), it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		key := it.Key()[prefixLen+1+8:]
		stored, err := records.get(ab.gen.recordKey(records.key[:0], key))
		if err != nil {
			return nil, err
		}
		r, err := decodeRow(key, stored)
		if err != nil {
			return nil, err
		}
		rows = append(rows, r)
		b.records, b.bytes = b.records-1, b.bytes-len(r.Value)
		if b.spent() || len(rows) == int(sc.remaining) {
			return rows, nil
		}
	}
	return nil, cmp.Or(it.Error(), fmt.Errorf("%w: session %d lacks %d of its records", ErrCorrupt, sc.session, int(sc.remaining)-len(rows)))
}

// purgeDead removes dead records of a cleanup and adds their deletion to its revision. The changes
// go straight into the batch, because pending edits must be in the order of their revisions.
func (ab *applyBatch) purgeDead(sc *sessionCleanup, rows ...*row) {
	changes := make(pendingEdits, len(rows))
	for i, r := range rows {
		changes[i] = edit{sc.rev, sc.next, sc.at, r.Key, r, nil}
		sc.next, sc.remaining = sc.next+1, sc.remaining-1
		ab.delete(ab.gen.ephemeralKey(ab.key[:0], sc.session, r.Key))
		ab.emitChange(&changes[i])
	}
	if err := changes.write(ab.batch, ab.gen); err != nil {
		ab.fail(err)
	}
}

// purgeIfDead returns a stored record unless it is dead. It purges a dead record and returns nil.
func (ab *applyBatch) purgeIfDead(r *row) *row {
	sc := ab.state.cleanups.of(r)
	if sc == nil {
		return r
	}
	ab.purgeDead(sc, r)
	ab.saveCleanup(sc)
	return nil
}

// saveCleanup writes a cleanup that the state lists, or deletes it if it has finished.
func (ab *applyBatch) saveCleanup(sc *sessionCleanup) {
	key := ab.gen.idKey(ab.key[:0], kindCleanup, uint64(sc.session))
	if sc.remaining > 0 {
		ab.val = appendCleanup(ab.val[:0], sc)
		ab.set(key)
		return
	}
	ab.delete(key)
	delete(ab.state.cleanups.bySession, sc.session)
	ab.state.cleanups.order.noteGone(1)
	ab.state.counters.cleanups--
	ab.out.Completed = true
}

func appendCleanup(b []byte, sc *sessionCleanup) []byte {
	b = binary.AppendUvarint(append(b, layoutShort), uint64(sc.rev))
	b = binary.AppendUvarint(b, uint64(sc.at))
	b = binary.AppendUvarint(b, uint64(sc.next))
	return binary.AppendUvarint(b, uint64(sc.remaining))
}

func decodeCleanup(rest, value []byte) (*sessionCleanup, error) {
	id, _, err := parseNumbers(rest, 1)
	if err != nil {
		return nil, err
	}
	r := newReader(value)
	sc := &sessionCleanup{session: Token(id), rev: r.revision(), at: int64(r.uint()), next: r.uint32(), remaining: r.uint32()}
	r.corrupt = r.corrupt || id == 0 || sc.remaining == 0 || sc.next+sc.remaining < sc.next
	return sc, r.finish("session cleanup")
}

// readCleanups reads the session cleanups that belong to the counters c.
func readCleanups(src source, gen generationPrefix, c counters) (s cleanupSet, err error) {
	if c.cleanups == 0 {
		return s, nil
	}
	err = eachBetween(src, gen.key(nil, kindCleanup), gen.key(nil, kindCleanup+1), func(suffix, value []byte) error {
		sc, err := decodeCleanup(suffix[1:], value)
		if err != nil {
			return err
		}
		if sc.rev < c.oldest || sc.rev > c.revision {
			return fmt.Errorf("%w: session %d ended at revision %d, outside the history", ErrCorrupt, sc.session, sc.rev)
		}
		s.add(sc)
		return nil
	})
	if n := s.order.len(); err == nil && n != int(c.cleanups) {
		err = fmt.Errorf("%w: %d unfinished session cleanups, not %d", ErrCorrupt, n, c.cleanups)
	}
	s.order.sort(func(a, b *sessionCleanup) int {
		return cmp.Or(cmp.Compare(a.rev, b.rev), cmp.Compare(a.session, b.session))
	})
	return s, err
}
