package raft

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/lni/dragonboat/v4/raftio"
	raftvfs "github.com/lni/vfs"
)

// partPrefix begins the names of the directories among which dragonboat divides the replicas'
// snapshots.
const partPrefix = "snapshot-part-"

// snapshotParts is the number of those directories.
const snapshotParts = 512

// dirOf returns dragonboat's directory for the snapshots of a replica.
func (h *Host) dirOf(id Replica) string {
	return filepath.Join(h.snapshots, fmt.Sprint(partPrefix, id.Shard%snapshotParts), fmt.Sprintf("snapshot-%d-%d", id.Shard, id.ID))
}

// dropDir removes the directory of an erased replica, and its parent if that is then empty. The caller
// holds h.starting, because a starting replica may need the parent.
func (h *Host) dropDir(id Replica) error {
	defer h.c.Uses.Begin().End()
	dir := h.dirOf(id)
	if err := h.c.FS.RemoveAll(dir); err != nil {
		return err
	}
	_ = h.c.FS.Remove(filepath.Dir(dir)) // This fails if another replica uses the parent.
	return nil
}

// dropSnapshotsBefore removes the files of the snapshots that precede a replica's own newest snapshot.
// Dragonboat keeps a snapshot until the next start if the state was sent while it was the newest.
func (h *Host) dropSnapshotsBefore(id Replica, newest uint64) error {
	defer h.c.Uses.Begin().End()
	names, err := h.c.FS.List(h.dirOf(id))
	for _, name := range names {
		// The names of snapshots in progress have a suffix, and do not parse.
		index, parseErr := strconv.ParseUint(strings.TrimPrefix(name, "snapshot-"), 16, 64)
		if parseErr == nil && index < newest {
			err = errors.Join(err, h.c.FS.RemoveAll(filepath.Join(h.dirOf(id), name)))
		}
	}
	return err
}

// dropFormer removes the snapshot directories of replicas that have no log from dir, which is
// dragonboat's directory for one deployment. Those replicas were removed, and their IDs are never
// reused. A crash during Erase leaves such a directory, and a partly received snapshot in it may be as
// large as the state. Call dropFormer before any replica runs.
func dropFormer(fs raftvfs.FS, dir string, replicas []raftio.NodeInfo) error {
	parts, err := fs.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, part := range parts {
		if !strings.HasPrefix(part, partPrefix) {
			continue
		}
		names, err := fs.List(filepath.Join(dir, part))
		errs = append(errs, err)
		for _, name := range names {
			var id raftio.NodeInfo
			if n, _ := fmt.Sscanf(name, "snapshot-%d-%d", &id.ShardID, &id.ReplicaID); n == 2 && !slices.Contains(replicas, id) {
				errs = append(errs, fs.RemoveAll(filepath.Join(dir, part, name)))
			}
		}
	}
	return errors.Join(errs...)
}
