package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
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

// shrunkSize is the size of a snapshot file after dragonboat has removed the state from it, which
// it does once the state machine has that state.
const shrunkSize = 1060

// checkState rejects a replica whose state is older than its newest snapshot, because dragonboat
// would end the process. The exception is a snapshot that still contains the state, because it was
// received but not yet restored.
func (h *Host) checkState(shard, replica uint64) error {
	s, err := h.c.Log.GetSnapshot(shard, replica)
	if err != nil || s.OnDiskIndex == 0 {
		return err
	}
	stored, err := h.c.Stored(shard, replica)
	if err != nil || stored >= s.OnDiskIndex {
		return err
	}
	if at := strings.LastIndex(s.Filepath, partPrefix); !s.Dummy && at >= 0 { // the directory may have moved since
		switch file, err := h.c.FS.Stat(filepath.Join(h.snapshots, s.Filepath[at:])); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil, file.Size() > shrunkSize:
			return err
		}
	}
	return fmt.Errorf("%w: it has entry %d of %d", ErrStateBehind, stored, s.OnDiskIndex)
}
