package fsm

import (
	"errors"
	"fmt"
)

// entryBytes is added to each entry's length for Options.Lag, because replaying even a short entry
// takes time.
const entryBytes = 1 << 10

// writeBehind tracks the changes that are in memory but not yet in the storage. A lock or result
// that comes and goes between two writes to the storage is never written. A record that changes
// many times is written once, together with its history.
type writeBehind struct {
	index      uint64                   // the applied index in the storage
	counters   counters                 // the counters in the storage
	logBytes   int                      // size of the entries applied since index
	mustCommit bool                     // a change must not be deferred
	sessions   []*session               // dirty sessions, each listed once
	claimants  indexedSet[*claimant]    // dirty claimants
	results    indexedSet[*resultBatch] // dirty result batches
	valueBytes int                      // approximate size of claimants and results
	edits      pendingEdits
	editBytes  int // approximate size of edits
}

// deferrable reports whether keys of that kind may be written late, because only Open reads them
// from the storage. Other kinds that only Open reads are too rare to matter. Records and their
// history are deferred separately, as pendingEdits, which readers can see.
func deferrable(kind byte) bool {
	return kind == kindSession || kind == kindResult || kind == kindClaimant || kind == kindPermits
}

// mayDefer reports whether the commit of ab may be left to a later Apply. A new format version is
// written at once, so that an older binary refuses the state. So are changes that the cache of
// recent records might otherwise evict before the storage has them.
func (ab *applyBatch) mayDefer() bool {
	o := &ab.m.options
	return !ab.behind.mustCommit && ab.state.counters.version == ab.behind.counters.version &&
		max(ab.behind.logBytes, ab.size()) < o.Lag && len(ab.behind.edits) <= maxPendingEdits &&
		ab.state.records.size <= o.Recent
}

// addEdit queues a change of a record for writing.
func (ab *applyBatch) addEdit(e edit) {
	if ab.behind.edits == nil {
		// Readers may still hold the previous slice, so it cannot be reused.
		ab.behind.edits = make(pendingEdits, 0, ab.m.lastEdits+ab.m.lastEdits/8+1)
	}
	ab.behind.edits = append(ab.behind.edits, e)
	ab.behind.editBytes += e.size()
}

// writeEdits moves the pending edits into the batch. Readers cannot see the batch, so its commit
// can then no longer be deferred.
func (ab *applyBatch) writeEdits() {
	if err := ab.behind.edits.write(ab.batch, ab.gen); err != nil {
		ab.fail(err)
	}
	ab.m.lastEdits = min(len(ab.behind.edits), 2*maxPendingEdits)
	ab.behind.edits, ab.behind.editBytes, ab.behind.mustCommit = nil, 0, true
}

// markSession marks a session as dirty.
func (ab *applyBatch) markSession(s *session) {
	if !s.dirty {
		s.dirty = true
		ab.behind.sessions = append(ab.behind.sessions, s)
	}
}

// markClaimant marks a claimant as dirty.
func (ab *applyBatch) markClaimant(c *claimant) {
	ab.behind.valueBytes += len(c.value)
	ab.behind.claimants.add(c)
}

// deleteClaimant cancels a claimant's pending write, and deletes the claimant from the storage if
// it was ever written.
func (ab *applyBatch) deleteClaimant(c *claimant) {
	ab.behind.claimants.remove(c)
	if c.stored {
		ab.delete(ab.gen.pairKey(ab.key[:0], kindClaimant, uint64(c.session.id), c.seq))
	}
}

// writeDirty adds the dirty sessions, results and claimants to the batch.
func (ab *applyBatch) writeDirty() {
	for _, s := range ab.behind.sessions {
		s.dirty = false
		if !s.ended {
			ab.val = appendSession(ab.val[:0], s)
			ab.set(ab.gen.idKey(ab.key[:0], kindSession, uint64(s.id)))
		}
	}
	for _, b := range ab.behind.results.take() {
		ab.val, b.encoded, b.stored = b.encoded, nil, true
		ab.set(ab.gen.pairKey(ab.key[:0], kindResult, uint64(b.session.id), b.first))
	}
	for _, c := range ab.behind.claimants.take() {
		c.stored = true
		ab.val = appendClaimant(ab.val[:0], c)
		ab.set(ab.gen.pairKey(ab.key[:0], kindClaimant, uint64(c.session.id), c.seq))
	}
}

// Lags reports whether any applied change is not yet in the storage; see Options.Lag. It waits for
// a running Apply.
func (m *Machine) Lags() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.uncommitted != nil
}

// Flush writes the deferred changes to the storage without syncing. Any goroutine may call it. It
// waits for a running Apply. Errors: ErrFailed, errClosed.
func (m *Machine) Flush() error {
	if _, err := m.keyspace.enter(); err != nil {
		return err
	}
	defer m.keyspace.leave()
	return m.flush()
}

// flush is Flush for a caller that has entered the keyspace.
func (m *Machine) flush() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.commitLocked(); err != nil {
		// The state in memory is intact and is kept, because an Apply may be prefetching from it.
		m.stopped = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	if errors.Is(m.stopped, ErrFailed) { // the deferred changes were lost with the failure
		return m.stopped
	}
	return nil
}

// commitLocked writes the uncommitted changes, if there are any.
func (m *Machine) commitLocked() error {
	if m.uncommitted == nil {
		return nil
	}
	defer m.dropLocked()
	return m.readCache.invalidateDuring(func() error {
		err := m.uncommitted.commit()
		if err == nil { // after an error, readers must not go back in time
			m.pending.Store(nil)
		}
		return err
	})
}

// deferLocked leaves the uncommitted changes for later, and publishes their edits to readers.
func (m *Machine) deferLocked() {
	if pending := m.uncommitted.behind.edits; len(pending) > len(m.loadPending()) {
		_ = m.readCache.invalidateDuring(func() error { // cannot fail
			m.pending.Store(&pending)
			return nil
		})
	}
}

// dropLocked discards the uncommitted changes.
func (m *Machine) dropLocked() {
	if m.uncommitted != nil {
		m.uncommitted.batch.Close()
		m.uncommitted = nil
	}
}
