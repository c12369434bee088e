package raft

import (
	"fmt"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// lacks reports whether a replica's log lacks an entry that its leader knows it to have. If so and
// the replica is running, lacks fails the log.
func (h *Host) lacks(shard, replica, index uint64) bool {
	if !h.c.Log.Lacks(shard, replica, index) {
		return false
	}
	if !h.mu.TryRLock() { // Close may hold it, and wait for the caller
		return true // the next heartbeat repeats the check
	}
	s := h.replicas[shard]
	runs := !h.closed && s != nil && s.replica == replica // otherwise its log may be gone
	h.mu.RUnlock()
	if runs {
		h.c.Log.Fail(fmt.Errorf("shard %d replica %d: %w: entry %d is missing", shard, replica, ErrWentBack, index))
	}
	return true
}

// checkState rejects a replica whose state is older than its newest snapshot, because dragonboat
// would end the process. The exception is a snapshot that still contains the state, because it was
// received but not yet restored. If only the file of a restored snapshot is lost, checkState recreates it.
func (h *Host) checkState(shard, replica uint64) error {
	s, err := h.c.Log.GetSnapshot(shard, replica)
	if err != nil || s.Index == 0 {
		return err
	}
	var stored uint64
	if s.OnDiskIndex > 0 {
		stored, err = h.c.Stored(shard, replica)
		if err != nil {
			return err
		}
	}
	var behind error
	if stored < s.OnDiskIndex {
		behind = fmt.Errorf("%w: it has entry %d of %d", ErrStateBehind, stored, s.OnDiskIndex)
	}
	if s.Dummy { // Dragonboat does not read the file of a replica's own snapshot.
		return behind
	}
	name := h.snapshotFile(Replica{shard, replica}, s.Index)
	hasState, err := checkSnapshotFile(h.c.FS, name)
	switch {
	case err == nil && !hasState:
		return behind
	case !storage.IsDamage(err):
		return err
	case behind != nil:
		return fmt.Errorf("%w, and the received snapshot is lost: %w", behind, err)
	}
	h.c.Logger.Warn("recreating the file of a snapshot whose state is in the database", "shard", shard, "err", err)
	return h.recreateSnapshotFile(name)
}
