package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Refound prepares the state for a new log. It durably clears the last claim and its term, starts
// the tokens of the new era, and sets the applied index from which the new log continues. Records,
// sessions and locks remain, and the sessions expire as usual.
//
// Revisions do not change, so a reader may mistake a new revision for one that was lost. To restore
// older state, use [Snapshot.Export] and an [Importer], which raises revisions too.
//
// Refound is not a command. Call it offline, with the same arguments on every replica that starts
// the new log. It returns ErrInvalid unless era is above the era of every existing token, and can
// also return ErrHalted, ErrFailed or ErrClosed. After an error nothing has changed.
func (m *Machine) Refound(era, applied uint64) error {
	if err := m.refound(era, applied); err != nil {
		return fmt.Errorf("refound shard %d, replica %d: %w", m.shard, m.replica, err)
	}
	return nil
}

func (m *Machine) refound(era, applied uint64) error {
	gen, err := m.keyspace.enter()
	if err != nil {
		return err
	}
	defer m.keyspace.leave()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped != nil {
		return m.stopped
	}
	c := m.state.counters
	if era > MaxEra || era <= c.tokens.Era() {
		return fmt.Errorf("%w: era %d, must be above %d and up to %d", ErrInvalid, era, c.tokens.Era(), uint64(MaxEra))
	}
	if err := m.commitLocked(); err != nil {
		return m.fail(err)
	}
	c.tokens = FirstToken(era)
	b := m.db.NewBatch()
	defer b.Close()
	if err := errors.Join(
		b.Delete(gen.key(nil, kindClaim), nil),
		b.Set(gen.key(nil, kindCounters), appendCounters(nil, c), nil),
		b.Set(gen.key(nil, kindApplied), binary.BigEndian.AppendUint64(nil, applied), nil),
		b.Commit(pebble.Sync),
	); err != nil {
		return m.fail(err)
	}
	m.state.claim, m.state.counters = Claim{}, c
	m.applied.Store(applied)
	return nil
}
