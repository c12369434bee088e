package fsm

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Options of a Machine. They must be the same on all replicas of a shard, but for MaxVersion while binaries are mixed, and what is only about memory, such as Recent and Lag.
type Options struct {
	// MaxVersion is the newest cluster format version that this machine goes along with. Zero means Version. Smaller
	// ones act like an older binary; greater ones follow a Raise beyond what is known, and are for tests.
	MaxVersion uint32
	// Era is the era of the tokens of a shard that starts empty, 0..MaxEra. State that exists keeps its own.
	Era uint64
	// Wanted, if set, says whether somebody waits for the results of the entry with that attempt: Applied has no others. A replica that catches up would keep those of
	// very many entries, and what they have read. It must not block.
	Wanted func(attempt uint64) bool
	// Recent is how many bytes of config records the machine keeps in memory after it has used them, before it begins to forget; zero: 128 KiB. Up to twice as much stay, and what one
	// write of an Apply needs. A write of one that was forgotten reads it from the storage first.
	Recent int
	// Lag is by how many bytes of entries the storage may be behind, where they have changed nothing but sessions, what these hold or wait for, and config records that go with neither a TTL nor a session; each entry counts for 1 KiB more than it has.
	// Zero: by none. A machine that is opened again lacks those, and is to be given them once more: keep them until a Sync. What is gathered meanwhile takes about as much memory.
	Lag int

	// since is the version that brought an operation, zero for one that this machine does not know. Tests replace it to
	// have a second version.
	since func(*fsmpb.Op) uint32
}

// A Machine is one replica of a shard's state. Apply, Restore, Prepare, Sync and Close are called by one goroutine
// at a time, as Raft's apply loop does; reads may be called by any, at any time.
type Machine struct {
	db             *pebble.DB
	shard, replica uint64
	options        Options
	applied        atomic.Uint64
	shown          atomic.Pointer[Claim]        // see LastClaim
	revision       atomic.Uint64                // see Revision
	pending        atomic.Pointer[pendingEdits] // see loadPending
	keyspace       keyspaceGuard
	lookbacks      lookbacks // used inside keyspace; Restore drops them
	reads          readCache
	decoders       sync.Pool // of one, which a shard without work does not keep

	// mu guards the fields below. Apply holds it from changing st until the change is visible in
	// the storage or in pending. So a reader that alternates between memory and the storage never
	// goes back in time.
	mu          sync.RWMutex
	st          *state
	uncommitted *txn  // changes of st that are not in the storage yet, or nil
	lastEdits   int   // number of edits in the last write
	stopped     error // ErrHalted or ErrFailed, with the reason
}

// Open loads the state of a shard's replica from db, which must stay open until after Close, or starts an empty one.
// It also removes what an interrupted Restore left behind. Errors: ErrVersion if the state was raised beyond
// MaxVersion, in which case nothing is changed; ErrCorrupt; or the storage's.
func Open(db *pebble.DB, shard, replica uint64, o Options) (*Machine, error) {
	if o.MaxVersion == 0 {
		o.MaxVersion = Version
	}
	if o.since == nil {
		o.since = since
	}
	if o.Recent == 0 {
		o.Recent = defaultRecent
	}
	if o.Era > MaxEra {
		return nil, fmt.Errorf("open state machine: era %d is beyond %d: %w", o.Era, uint64(MaxEra), ErrInvalid)
	}
	m := &Machine{db: db, shard: shard, replica: replica, options: o}
	m.decoders.New = func() any { return new(opDecoder) }
	if err := m.open(); err != nil {
		return nil, fmt.Errorf("open state machine of shard %d, replica %d: %w", shard, replica, err)
	}
	return m, nil
}

func (m *Machine) open() error {
	sp, err := currentSpace(m.db, m.shard, m.replica)
	if err != nil {
		return err
	}
	if err := initialise(m.db, sp, counters{version: 1, tokens: FirstToken(m.options.Era), oldest: 1}); err != nil {
		return err
	}
	st, applied, err := load(m.db, sp, m.options.MaxVersion)
	if err != nil {
		return err
	}
	if err := sweep(m.db, sp); err != nil {
		return err
	}
	m.st = st
	m.applied.Store(applied)
	m.show()
	m.keyspace.move(sp)
	return nil
}

// applyBytes is about how much one write of Apply to the storage has, if that is more than one entry. A replica that was away gets many entries
// at once, and a short one may delete a lot. One entry is never split.
const applyBytes = 32 << 20

// Apply applies entries in order, in one write to the storage or a few, which it does not sync, and may put off: see Options.Lag. An entry that is not well
// formed or not allowed changes nothing and says so in its Applied. Entries at or below the applied index are left
// out. An entry that the machine does not understand ends the call with ErrVersion: it is the last Applied, nothing
// of it was done, all before it was, and from then on Apply returns ErrHalted. Other errors are ErrHalted, ErrFailed
// and ErrClosed, with no Applied.
func (m *Machine) Apply(es []Entry) ([]Applied, error) {
	sp, err := m.keyspace.enter()
	if err != nil {
		return nil, err
	}
	defer m.keyspace.leave()
	cmds := make([]command, 0, len(es))
	for len(es) > 0 && es[0].Index <= m.Applied() {
		es = es[1:]
	}
	d := m.decoders.Get().(*opDecoder)
	defer m.decoders.Put(d)
	defer d.reset()
	for _, e := range es {
		cmds = append(cmds, d.parse(e.Data))
	}
	m.prefetch(sp, cmds)
	jobs := m.prefetchJobs(sp, cmds)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped != nil {
		return nil, m.stopped
	}
	done := make([]Applied, 0, len(es))
	for {
		n, err := m.write(sp, es, cmds, jobs, &done)
		es, cmds = es[n:], cmds[n:]
		switch {
		case err != nil && !errors.Is(err, ErrVersion):
			return nil, m.fail(err)
		case err != nil:
			m.stopped = fmt.Errorf("%w: %w", ErrHalted, err)
			return done, err
		case len(es) == 0:
			return done, nil
		}
	}
}

// write applies entries as one write to the storage, or as a part of a later one. It says how many: those that make applyBytes, if there are more. Its error is that of run, or the
// storage's.
func (m *Machine) write(sp space, es []Entry, cmds []command, jobs map[string][]byte, done *[]Applied) (n int, err error) {
	if m.uncommitted == nil {
		m.uncommitted = m.begin(sp)
	}
	t := m.uncommitted
	t.jobs = jobs
	n, err = t.run(es, cmds, done)
	t.jobs, t.out = nil, nil
	if err != nil && !errors.Is(err, ErrVersion) {
		return n, err
	}
	if err == nil && n == len(es) && t.mayDefer() {
		m.deferLocked()
	} else if cerr := m.commitLocked(); cerr != nil {
		return n, cerr
	}
	t.st.recent.age(m.options.Recent)
	m.applied.Store(t.index)
	m.show()
	return n, err
}

// fail ends the machine's life after the storage failed: memory may be ahead of it, so memory is dropped, and with it
// the claim: nobody takes a failed machine for an owner's.
func (m *Machine) fail(err error) error {
	m.stopped = fmt.Errorf("%w: %w", ErrFailed, err)
	m.dropLocked()
	m.st = newState(m.st.counters.version, m.st.counters.tokens)
	m.show()
	return m.stopped
}

// Err is nil while the machine can apply; afterwards it says why not: ErrHalted, ErrFailed or ErrClosed, with the
// reason.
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

// Close ends the use of the database, which stays open, and waits for reads and calls that run. It writes and syncs nothing.
// Snapshots that were prepared stay usable, and must be closed before the database is. It is idempotent.
func (m *Machine) Close() error {
	m.keyspace.close()
	return nil
}
