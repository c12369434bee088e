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

// partPrefix begins the names of the directories among which dragonboat divides the replicas'
// snapshots.
const partPrefix = "snapshot-part-"

// dropFormer removes the snapshot directories of replicas that have no log from dir, which is
// dragonboat's directory for one deployment. Those replicas were removed, and their IDs are never
// reused. Dragonboat never deletes the directories, and a partly received snapshot in one may be as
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
