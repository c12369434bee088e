package raft

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lni/dragonboat/v4/raftio"
	raftvfs "github.com/lni/vfs"
)

// partPrefix begins the names of the directories among which dragonboat divides the replicas' snapshots.
const partPrefix = "snapshot-part-"

// dropFormer removes from dir, dragonboat's for one deployment, the directories with the snapshots of replicas that have no log: they were removed, and their ids never
// return. dragonboat leaves them for ever, with what was received of a snapshot when the replica was stopped: that may be as large as the state. Call it before any
// replica runs.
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
