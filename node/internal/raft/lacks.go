package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
)

// lacks fails the log if that of a replica which runs lacks an entry that its leader knows it to have.
func (h *Host) lacks(shard, replica, index uint64) bool {
	if !h.c.Log.Lacks(shard, replica, index) {
		return false
	}
	if !h.mu.TryRLock() { // Close may hold it, and wait for the caller
		return true // the next heartbeat tells again
	}
	s := h.replicas[shard]
	runs := !h.closed && s != nil && s.replica == replica // else its log may have been removed since
	h.mu.RUnlock()
	if runs {
		h.c.Log.Fail(fmt.Errorf("shard %d replica %d: %w: entry %d is missing", shard, replica, ErrWentBack, index))
	}
	return true
}

// shrunkSize is the size of a snapshot's file once dragonboat has taken the state out of it, which it does when the state machine has that.
const shrunkSize = 1060

// checkState refuses a replica whose state is older than its newest snapshot, unless that one has the state: dragonboat would end the process. It has, if it was
// received and not restored yet.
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
