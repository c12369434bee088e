package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// Options configures a Machine. All replicas of a shard must use the same options, except for
// MaxVersion during an upgrade and for options that affect only memory, such as Recent and Lag.
type Options struct {
	// MaxVersion is the newest cluster format version that this machine accepts. Zero means
	// Version. A smaller value makes the machine act like an older binary. A greater value lets it
	// follow a Raise to an unknown version, and is meant for tests.
	MaxVersion uint32
	// FirstVersion is the format version of a shard that starts empty. Zero means 1. Existing state
	// keeps its version.
	FirstVersion uint32
	// Wanted, if set, reports whether a caller waits for the results of the entry with that
	// attempt. Applied carries results only for such entries. Otherwise a replica that is catching
	// up would retain the results of many entries, and the values they read. Wanted must not block.
	Wanted func(attempt uint64) bool
	// Recent is the size in bytes of the cache of recently used config records. Zero means 128 KiB.
	// The cache can hold up to twice as much, plus what one write of Apply needs. Writing a record
	// that is not cached first reads it from the storage.
	Recent int
	// Lag is how many bytes of entries the storage may be behind. It applies to entries that change
	// only sessions, their holds and waiters, and config records without a TTL or a session. Each
	// entry counts as its size plus 1 KiB. Zero means that no write is deferred.
	//
	// A reopened machine lacks the deferred entries and must be given them again, so keep them
	// until a Sync. The deferred changes take about Lag bytes of memory.
	Lag int

	// minVersion returns the version that introduced an operation, or zero if this machine does not
	// know it. Tests replace it to simulate a second version.
	minVersion func(*fsmpb.Op) uint32
	// sweepStep and compactStep replace the constants of those names in tests.
	sweepStep, compactStep int
}

// A Machine is one replica of a shard's state. Only one goroutine at a time may call Apply,
// Restore, Prepare, Sync and Close, as Raft's apply loop does. Any goroutine may read at any time.
type Machine struct {
	db             *pebble.DB
	shard, replica uint64
	options        Options
	applied        atomic.Uint64
	lastClaim      atomic.Pointer[Claim]        // see LastClaim
	revision       atomic.Uint64                // see Revision
	complete       atomic.Uint64                // see Complete
	pending        atomic.Pointer[pendingEdits] // see loadPending
	keyspace       keyspaceGuard
	listCache      changedKeysCache // used inside keyspace; Restore clears it
	deletions      recentDeletions  // the same
	readCache      readCache
	decoders       sync.Pool // holds one command.Decoder, which an idle shard frees

	// mu guards the fields below. Apply holds it from changing state until the change is visible in
	// the storage or in pending. So a reader that alternates between memory and the storage never
	// goes back in time.
	mu          sync.RWMutex
	state       *state
	uncommitted *applyBatch // changes of state that are not in the storage yet, or nil
	lastEdits   int         // number of edits in the last write
	stopped     error       // errHalted or ErrFailed, with the reason
}

// Open loads the state of a shard's replica from db, or starts with an empty state. It also removes
// the leftovers of an interrupted Restore. db must stay open until after Close.
//
// If the state was raised beyond MaxVersion, Open changes nothing and returns errVersion. It can
// also return ErrCorrupt or a storage error.
func Open(db *pebble.DB, shard, replica uint64, o Options) (*Machine, error) {
	o.MaxVersion, o.Recent = cmp.Or(o.MaxVersion, Version), cmp.Or(o.Recent, defaultRecent)
	if o.minVersion == nil {
		o.minVersion = command.MinVersion
	}
	if o.sweepStep == 0 {
		o.sweepStep, o.compactStep = sweepStep, compactStep
	}
	if o.FirstVersion > o.MaxVersion {
		return nil, fmt.Errorf("open state machine: %w: first version is %d, this machine knows up to %d", errVersion, o.FirstVersion, o.MaxVersion)
	}
	m := &Machine{db: db, shard: shard, replica: replica, options: o}
	m.decoders.New = func() any { return new(command.Decoder) }
	if err := m.open(); err != nil {
		return nil, fmt.Errorf("open state machine of shard %d, replica %d: %w", shard, replica, err)
	}
	return m, nil
}

func (m *Machine) open() error {
	gen, err := currentGeneration(m.db, m.shard, m.replica)
	if err != nil {
		return err
	}
	if err := initialise(m.db, gen, counters{version: max(1, m.options.FirstVersion), oldest: 1}); err != nil {
		return err
	}
	st, applied, err := load(m.db, gen, m.options.MaxVersion)
	if err != nil {
		return err
	}
	if err := deleteOtherGenerations(m.db, gen); err != nil {
		return err
	}
	m.state = st
	m.applied.Store(applied)
	m.publish()
	m.keyspace.set(gen)
	return nil
}

// applyBytes is the approximate size limit of one write to the storage. A replica that is catching
// up gets many entries at once, and even a short entry may delete a lot. A single entry is never
// split.
const applyBytes = 32 << 20

// Apply applies entries in order, in one or a few writes to the storage. It does not sync the
// writes and may defer them; see [Options.Lag]. An entry that is malformed or not allowed changes
// nothing, and its Applied says why. Entries at or below the applied index are skipped.
//
// If the machine does not understand an entry, Apply returns errVersion, and that entry is the last
// Applied. All earlier entries were applied, no part of that entry was, and later calls return
// errHalted. The other errors are errHalted, ErrFailed and errClosed, which come with no Applied.
func (m *Machine) Apply(es []Entry) ([]Applied, error) {
	gen, err := m.keyspace.enter()
	if err != nil {
		return nil, err
	}
	defer m.keyspace.leave()
	cmds := make([]*fsmpb.Entry, 0, len(es))
	for len(es) > 0 && es[0].Index <= m.Applied() {
		es = es[1:]
	}
	// Decoding needs no state, so it is done before the machine is locked.
	d := m.decoders.Get().(*command.Decoder)
	defer m.decoders.Put(d)
	defer d.Reset()
	for _, e := range es {
		cmds = append(cmds, d.Parse(e.Data))
	}
	m.prefetch(gen, cmds)
	jobs := m.prefetchJobs(gen, cmds)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped != nil {
		return nil, m.stopped
	}
	done := make([]Applied, 0, len(es))
	for {
		n, err := m.applySome(gen, es, cmds, jobs, &done)
		es, cmds = es[n:], cmds[n:]
		switch {
		case err != nil && !errors.Is(err, errVersion):
			return nil, m.fail(err)
		case err != nil:
			m.stopped = fmt.Errorf("%w: %w", errHalted, err)
			return done, err
		case len(es) == 0:
			return done, nil
		}
	}
}

// applySome applies entries as one write to the storage, or as part of a deferred write. It stops
// at applyBytes and returns the number of entries applied. Its error comes from applyEntries or the
// storage.
func (m *Machine) applySome(gen generationPrefix, es []Entry, cmds []*fsmpb.Entry, jobs map[string][]byte, done *[]Applied) (n int, err error) {
	if m.uncommitted == nil {
		m.uncommitted = m.newApplyBatch(gen)
	}
	ab := m.uncommitted
	ab.jobResults = jobs
	n, err = ab.applyEntries(es, cmds, done)
	ab.jobResults, ab.out = nil, nil
	if err != nil && !errors.Is(err, errVersion) {
		return n, err
	}
	if err == nil && n == len(es) && ab.mayDefer() {
		m.deferLocked()
	} else if cerr := m.commitLocked(); cerr != nil {
		return n, cerr
	}
	// New records must stay cached while their write is deferred, or while entries remain to be
	// applied.
	if m.uncommitted == nil && n == len(es) {
		ab.state.records.dropCreated()
	}
	ab.state.records.evict(m.options.Recent)
	m.applied.Store(ab.index)
	m.publish()
	return n, err
}

// fail stops the machine after a storage failure. Memory may be ahead of the storage, so it is
// dropped. That also drops the claim, so that a failed machine is never taken for an owner's.
func (m *Machine) fail(err error) error {
	m.stopped = fmt.Errorf("%w: %w", ErrFailed, err)
	m.dropLocked()
	m.state = newState(m.state.counters.version, m.state.counters.tokens)
	m.publish()
	return m.stopped
}

// Err returns nil while the machine can apply entries. Afterwards it returns errHalted, ErrFailed
// or errClosed, with the reason.
func (m *Machine) Err() error {
	if _, err := m.keyspace.enter(); err != nil {
		return err
	}
	m.keyspace.leave()
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.stopped
}

// Sync makes everything applied so far durable. It blocks for one sync of the storage's log.
func (m *Machine) Sync() error {
	if _, err := m.keyspace.enter(); err != nil {
		return err
	}
	defer m.keyspace.leave()
	if err := m.flush(); err != nil {
		return fmt.Errorf("sync state machine: %w", err)
	}
	if err := m.db.LogData(nil, pebble.Sync); err != nil {
		return fmt.Errorf("sync state machine: %w", err)
	}
	return nil
}

// Close waits for running calls and stops using the database, which stays open. It writes and syncs
// nothing. Prepared snapshots stay usable and must be closed before the database. Close is
// idempotent.
func (m *Machine) Close() error {
	m.keyspace.close()
	return nil
}
