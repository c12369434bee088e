package raft

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftio"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A Replica identifies a replica that has a log here.
type Replica struct{ Shard, ID uint64 }

// Found returns the replicas that have a log here, running or not. It asks the log directly,
// because dragonboat panics on an error from the log.
func (h *Host) Found() ([]Replica, error) {
	if !h.enter() {
		return nil, ErrClosed
	}
	defer h.long.Done()
	var found atomic.Pointer[[]raftio.NodeInfo] // the call may be abandoned
	if err := h.c.Log.Do(func() error {
		ids, err := h.c.Log.ListNodeInfo()
		found.Store(&ids)
		return err
	}); err != nil {
		return nil, err
	}
	var all []Replica
	for _, i := range *found.Load() {
		all = append(all, Replica{Shard: i.ShardID, ID: i.ReplicaID})
	}
	return all, nil
}

// Erase removes the log and the files of a replica that was stopped, and that the group has removed:
// it must never vote again. It waits until the replica is unloaded and its state machine is closed.
func (h *Host) Erase(ctx context.Context, shard, replica uint64) error {
	if !h.enter() {
		return ErrClosed
	}
	defer h.long.Done()
	if err := h.awaitClosed(ctx, Replica{shard, replica}); err != nil {
		return err
	}
	h.files.started.Delete(Replica{shard, replica})
	if err := h.removeOnceUnloaded(ctx, shard, replica); err != nil {
		return err
	}
	h.starting.Lock()
	defer h.starting.Unlock()
	// This replaces dragonboat's mark in the replica's directory.
	h.erased.Store(Replica{shard, replica}, nil)
	return h.dropDir(Replica{shard, replica})
}

func (h *Host) wasErased(id Replica) bool {
	_, erased := h.erased.Load(id)
	return erased
}

// markIfErased restores dragonboat's mark for an erased replica that is about to be started. Dragonboat
// then refuses the replica, also after a restart.
func (h *Host) markIfErased(id Replica) error {
	if !h.wasErased(id) {
		return nil
	}
	fs, dir := h.c.FS, h.dirOf(id)
	if err := errors.Join(fs.MkdirAll(dir, 0o700), syncDir(fs, filepath.Dir(dir)), syncDir(fs, h.snapshots)); err != nil {
		return err
	}
	switch err := h.removeData(id.Shard, id.ID); {
	case errors.Is(err, dragonboat.ErrShardNotStopped): // See removeOnceUnloaded.
		return ErrErased
	case err != nil:
		return err
	}
	h.erased.Delete(id)
	return nil
}

// needsNoSnapshot implements raftnet.Config.Has.
func (h *Host) needsNoSnapshot(shard, replica, index uint64) bool {
	return h.c.Log.Committed(shard, replica) >= index || h.wasErased(Replica{shard, replica})
}

// receive implements raftnet.Config.Receive. A replica's directory exists from Start to Erase, but a leader
// may send its state at any time. It never notices that a learner has fallen silent, so it even sends to a
// replica that an earlier process has erased.
func (h *Host) receive(shard, replica uint64, store func() bool) bool {
	m := h.running(Replica{shard, replica})
	if m == nil || m.receiving.Lock(m.ctx) != nil {
		return false
	}
	defer m.receiving.Unlock()
	return m.ctx.Err() == nil && store() // The machine may have closed before the lock was taken.
}

// running returns the machine of a replica that has been started and not stopped, or nil.
func (h *Host) running(id Replica) *machine {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if s := h.replicas[id.Shard]; s != nil && s.replica == id.ID {
		return s.machine
	}
	return nil
}

// awaitClosed waits until a replica's machine is closed. By then the machine has applied its last entries,
// and no snapshot is being stored in its directory.
func (h *Host) awaitClosed(ctx context.Context, id Replica) error {
	m := h.running(id)
	if m == nil {
		h.mu.RLock()
		m = h.stopped[id]
		h.mu.RUnlock()
	}
	if m == nil {
		return nil
	}
	select {
	case <-m.closed.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := m.receiving.Lock(ctx); err != nil {
		return err
	}
	m.receiving.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.stopped, id)
	return nil
}

// removeOnceUnloaded is removeData for a replica that a worker of dragonboat may still list. A worker
// counts its reference only after it has listed a new replica, so an early stop can close the machine
// first. That worker does not run the stopped replica, and drops it in its next round.
func (h *Host) removeOnceUnloaded(ctx context.Context, shard, replica uint64) error {
	for {
		err := h.removeData(shard, replica)
		if !errors.Is(err, dragonboat.ErrShardNotStopped) {
			return err
		}
		if !syncx.Sleep(ctx, h.tick) {
			return ctx.Err()
		}
	}
}

// removeData removes a replica's data, and turns a panic about dragonboat's files into an error.
func (h *Host) removeData(shard, replica uint64) (err error) {
	defer h.files.entered(Replica{shard, replica})()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("erase log of shard %d, replica %d: %v", shard, replica, p)
		}
	}()
	return h.nh.RemoveData(shard, replica)
}
