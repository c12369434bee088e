package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// restoreBatch is how much a Restore gathers before it writes, in bytes.
const restoreBatch = 1 << 20

// Restore durably replaces the whole state with that of a snapshot, which may be newer or older.
// The snapshot is staged beside the state and replaces it in one step, after all of it has been
// read and checked. If Restore fails or the process dies, the state is either the complete old one
// or the complete new one. Reads continue and see the old state until the switch.
//
// Restore can return errVersion, ErrCorrupt, errStopped, errHalted, ErrFailed, errClosed, or an
// error from r or the storage. All of these leave the old state in place.
func (m *Machine) Restore(r io.Reader, stop <-chan struct{}) error {
	if err := m.restore(r, stop); err != nil {
		return fmt.Errorf("restore state machine of shard %d, replica %d: %w", m.shard, m.replica, err)
	}
	return nil
}

func (m *Machine) restore(r io.Reader, stop <-chan struct{}) error {
	if err := m.Err(); err != nil {
		return err
	}
	old, err := m.keyspace.enter()
	if err != nil {
		return err
	}
	gen := old.next()
	st, applied, err := m.stage(gen, r, stop)
	if err != nil {
		err = errors.Join(err, deleteOtherGenerations(m.db, old))
	} else {
		err = m.switchGeneration(gen)
	}
	m.keyspace.leave()
	if err != nil {
		return err
	}
	return m.installState(gen, st, applied)
}

// stage writes a snapshot into an unused generation and loads it from there.
func (m *Machine) stage(gen generationPrefix, r io.Reader, stop <-chan struct{}) (*state, uint64, error) {
	d, err := newSnapshotDecoder(r, m.options.MaxVersion)
	if err != nil {
		return nil, 0, err
	}
	if err := clearRange(m.db, gen[:], gen.end()); err != nil {
		return nil, 0, err
	}
	w := stager{db: m.db, gen: gen, batch: m.db.NewBatch(), holes: map[historyPos]uint32{}}
	defer func() { w.batch.Close() }()
	for {
		if stopped(stop) {
			return nil, 0, errStopped
		}
		suffix, value, err := d.record()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, 0, err
		}
		if err := w.add(suffix, value); err != nil {
			return nil, 0, err
		}
	}
	if err := w.finish(d.applied); err != nil {
		return nil, 0, err
	}
	st, applied, err := load(m.db, gen, m.options.MaxVersion)
	if err == nil && st.counters.version != d.version {
		err = fmt.Errorf("%w: format version %d, state's %d", ErrCorrupt, d.version, st.counters.version)
	}
	return st, applied, err
}

// switchGeneration makes a staged generation current on disk, in one synced write. The staged data
// precedes that write in the storage's log, so it becomes durable too. If the write fails, it is
// unknown which generation is current, so the machine stops.
func (m *Machine) switchGeneration(gen generationPrefix) error {
	pointer := binary.BigEndian.AppendUint64(nil, gen.generation())
	if err := m.db.Set(pointerKey(m.shard, m.replica), pointer, pebble.Sync); err != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.fail(err)
	}
	return nil
}

// installState makes a staged generation current in memory once the old one has no readers, and
// then deletes the old one. Readers wait for neither the preceding sync nor the deletion. If the
// deletion is lost, Open repeats it.
func (m *Machine) installState(gen generationPrefix, st *state, applied uint64) error {
	m.keyspace.mu.Lock()
	if m.keyspace.closed {
		m.keyspace.mu.Unlock()
		return errClosed
	}
	m.keyspace.gen = gen
	m.listCache.all = nil // no reader is in the keyspace
	m.deletions = recentDeletions{}
	m.mu.Lock()
	m.dropLocked()
	m.pending.Store(nil)
	m.state = st
	m.applied.Store(applied)
	m.publish()
	m.mu.Unlock()
	m.keyspace.mu.Unlock()
	if _, err := m.keyspace.enter(); err != nil {
		return nil // closed meanwhile; Open deletes the old generation
	}
	defer m.keyspace.leave()
	return deleteOtherGenerations(m.db, gen)
}
