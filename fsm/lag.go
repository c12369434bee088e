package fsm

import (
	"errors"
	"fmt"
)

// entryBytes is what an entry counts for beside its length, for Options.Lag: to apply it again takes time, however short it is.
const entryBytes = 1 << 10

// lag is what a txn knows of how far the storage is behind memory. A lock or a result that comes and goes between two writes to the storage is never written, and a record that changes many times is
// written once, beside its history.
type lag struct {
	index     uint64         // the applied index in the storage
	counters  counters       // in the storage
	entries   int            // bytes of those that were applied since
	due       bool           // something has changed that is not to wait
	sessions  []*session     // to be written, once each
	claimants bag[*claimant] // the same
	bundles   bag[*bundle]   // the same
	values    int            // bytes of these and of the claimants, about
	edits     unstored
	edited    int // bytes of these, about
}

// mayLag says whether the storage may get a key of that kind late: nobody reads it there but a machine that is opened. Other such kinds are too rare to gain by it. Records
// and their history may lag as edits, which readers know of.
func mayLag(kind byte) bool {
	return kind == kindSession || kind == kindResult || kind == kindClaimant || kind == kindTotal
}

// mayWait says whether what is gathered may stay so until a later Apply.
func (t *txn) mayWait() bool {
	o := &t.m.options
	return !t.lag.due && t.st.counters.version == t.lag.counters.version && // a binary that does not know a new one is to refuse the state
		max(t.lag.entries, t.size()) < o.Lag && len(t.lag.edits) <= maxUnstored &&
		t.st.recent.size <= o.Recent // else it is about to forget, maybe what the storage lacks
}

// keepEdit has a change of a record written.
func (t *txn) keepEdit(e edit) {
	if t.lag.edits == nil {
		t.lag.edits = make(unstored, 0, t.m.edited+t.m.edited/8+1) // readers may still have the last ones
	}
	t.lag.edits = append(t.lag.edits, e)
	t.lag.edited += e.size()
}

// writeEdits writes the changes of records so far, which then cannot wait: readers do not find them in the batch.
func (t *txn) writeEdits() {
	if err := t.lag.edits.write(t.batch, t.sp); err != nil {
		t.broken(err)
	}
	t.m.edited = min(len(t.lag.edits), 2*maxUnstored)
	t.lag.edits, t.lag.edited, t.lag.due = nil, 0, true
}

// touched marks a session to be written.
func (t *txn) touched(s *session) {
	if !s.dirty {
		s.dirty = true
		t.lag.sessions = append(t.lag.sessions, s)
	}
}

// keep marks a claimant to be written.
func (t *txn) keep(c *claimant) {
	t.lag.values += len(c.value)
	t.lag.claimants.add(c)
}

// unkeep deletes a claimant, if it was ever written.
func (t *txn) unkeep(c *claimant) {
	t.lag.claimants.remove(c)
	if c.stored {
		t.unset(t.sp.pair(t.key[:0], kindClaimant, uint64(c.session.id), c.seq))
	}
}

// writeMarked writes the sessions, results and claimants that are marked.
func (t *txn) writeMarked() {
	for _, s := range t.lag.sessions {
		s.dirty = false
		if !s.ended {
			t.val = appendSession(t.val[:0], s)
			t.set(t.sp.number(t.key[:0], kindSession, uint64(s.id)))
		}
	}
	for _, b := range t.lag.bundles.take() {
		t.val, b.packed, b.stored = b.packed, nil, true
		t.set(t.sp.pair(t.key[:0], kindResult, uint64(b.session.id), b.first))
	}
	for _, c := range t.lag.claimants.take() {
		c.stored = true
		t.val = appendClaimant(t.val[:0], c)
		t.set(t.sp.pair(t.key[:0], kindClaimant, uint64(c.session.id), c.seq))
	}
}

// Lags says whether the storage lacks something that was applied: see Options.Lag. It waits for a running Apply.
func (m *Machine) Lags() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.gathered != nil
}

// Flush writes to the storage what it lacks, and does not sync. Any goroutine may call it; it waits for a running Apply. Errors: ErrFailed, ErrClosed.
func (m *Machine) Flush() error {
	if _, err := m.home.enter(); err != nil {
		return err
	}
	defer m.home.leave()
	return m.flush()
}

// flush is Flush for who is inside the home.
func (m *Machine) flush() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.commitLocked(); err != nil {
		m.stopped = fmt.Errorf("%w: %w", ErrFailed, err) // memory is whole and stays: an Apply may be reading ahead in it
	}
	if errors.Is(m.stopped, ErrFailed) { // what was gathered then is gone
		return m.stopped
	}
	return nil
}

// commitLocked writes what is gathered, if anything is.
func (m *Machine) commitLocked() error {
	if m.gathered == nil {
		return nil
	}
	defer m.dropLocked()
	return m.reads.writing(func() error {
		err := m.gathered.commit()
		if err == nil { // else readers go on seeing what they have seen
			m.unstored.Store(nil)
		}
		return err
	})
}

// waitLocked leaves what is gathered for later, and shows its changes of records to readers.
func (m *Machine) waitLocked() {
	if u := m.gathered.lag.edits; len(u) > len(m.lacking()) {
		_ = m.reads.writing(func() error { // nothing fails
			m.unstored.Store(&u)
			return nil
		})
	}
}

// dropLocked forgets what is gathered.
func (m *Machine) dropLocked() {
	if m.gathered != nil {
		m.gathered.batch.Close()
		m.gathered = nil
	}
}
