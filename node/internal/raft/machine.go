package raft

import (
	"context"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	sm "github.com/lni/dragonboat/v4/statemachine"

	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
)

// A machine is a replica's state machine as dragonboat sees it. It holds back the entries of a sole
// voter until they are durable. The log may take a candidate that lost for a sole voter too.
//
// Dragonboat takes those entries for committed as soon as they are written. A worker that waited for
// their sync would stall all its other shards. So the machine tells dragonboat that the entries are
// applied, and the host's requests wait until that is true.
type machine struct {
	sm.IOnDiskStateMachine
	id  Replica
	log *raftlog.Log

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	waiters sync.WaitGroup

	calls    atomic.Int32  // in progress, of those that an apply worker makes or waits for
	applySem chan struct{} // holds a token while held entries are applied

	mu   sync.Mutex    // guards held
	held []*heldUpdate // in the order of the log; an update stays until it has been applied
}

// A heldUpdate has the entries of one call of Update.
type heldUpdate struct {
	entries []sm.Entry
	needs   uint64        // the index up to which the log must be durable
	applied chan struct{} // closed when the entries have been applied
}

func newMachine(inner sm.IOnDiskStateMachine, id Replica, log *raftlog.Log) *machine {
	m := &machine{IOnDiskStateMachine: inner, id: id, log: log, applySem: make(chan struct{}, 1)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Update applies the entries, or holds them.
func (m *machine) Update(entries []sm.Entry) ([]sm.Entry, error) {
	m.calls.Add(1)
	defer m.calls.Add(-1)
	needs := min(entries[len(entries)-1].Index, m.log.CommittedAlone(m.id.Shard, m.id.ID))
	if needs <= m.durable() {
		m.applyHeld(needs)
		return m.IOnDiskStateMachine.Update(entries)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = append(m.held, &heldUpdate{slices.Clone(entries), needs, make(chan struct{})})
	m.waiters.Go(func() { // stops after the sync, or at Close, which waits
		if m.log.AwaitDurable(m.ctx, m.id.Shard, m.id.ID, needs) == nil {
			m.applyHeld(needs)
		}
	})
	return entries, nil
}

// Sync makes everything durable that dragonboat takes for applied.
func (m *machine) Sync() error {
	m.calls.Add(1)
	defer m.calls.Add(-1)
	if !m.catchUp() {
		return nil // The failed log records no snapshot, and an error would end the process.
	}
	return m.IOnDiskStateMachine.Sync()
}

// PrepareSnapshot pins a state with everything that dragonboat takes for applied.
func (m *machine) PrepareSnapshot() (any, error) {
	m.calls.Add(1)
	defer m.calls.Add(-1)
	if !m.catchUp() {
		return nil, sm.ErrSnapshotStopped
	}
	return m.IOnDiskStateMachine.PrepareSnapshot()
}

// RecoverFromSnapshot replaces the state.
func (m *machine) RecoverFromSnapshot(in io.Reader, stop <-chan struct{}) error {
	if !m.catchUp() {
		return sm.ErrSnapshotStopped
	}
	return m.IOnDiskStateMachine.RecoverFromSnapshot(in, stop)
}

// Close leaves the held entries to the next start.
func (m *machine) Close() error {
	m.cancel()
	m.waiters.Wait()
	return m.IOnDiskStateMachine.Close()
}

// catchUp syncs and applies the held entries. It returns false if the log has failed. It does not wait
// for the background sync, because dragonboat holds a mutex; see storage.Guard.SimulateSyncs.
func (m *machine) catchUp() bool {
	held := m.heldUpTo(math.MaxUint64)
	if len(held) == 0 {
		return true
	}
	if err := m.log.SyncAfter(m.log.Mark()); err != nil {
		m.log.Fail(err)
		return false
	}
	m.applyHeld(held[len(held)-1].needs)
	return true
}

// applyHeld applies the updates that the durable index covers.
func (m *machine) applyHeld(durable uint64) {
	m.applySem <- struct{}{}
	defer func() { <-m.applySem }()
	for _, u := range m.heldUpTo(durable) {
		if _, err := m.IOnDiskStateMachine.Update(u.entries); err != nil {
			m.log.Fail(err)
			return
		}
		m.mu.Lock()
		m.held = slices.Delete(m.held, 0, 1)
		m.mu.Unlock()
		close(u.applied)
	}
}

// awaitApplied waits for the updates that are held now and that the durable index would cover. It
// returns ErrClosed or the error of ctx.
func (m *machine) awaitApplied(ctx context.Context, durable uint64) error {
	for _, u := range m.heldUpTo(durable) {
		select {
		case <-u.applied:
		case <-m.ctx.Done():
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (m *machine) heldUpTo(durable uint64) []*heldUpdate {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.held), func(u *heldUpdate) bool { return u.needs > durable })
}

func (m *machine) durable() uint64 {
	_, index := m.log.Durable(m.id.Shard, m.id.ID)
	return index
}
