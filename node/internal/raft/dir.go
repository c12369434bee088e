package raft

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/lni/dragonboat/v4/raftio"
)

// prepareDir adapts the directory if the machine was renamed, and removes the leftovers of former
// replicas. It fails if the directory was lost, because the snapshot records were in it.
func (h *Host) prepareDir() error {
	c := h.c
	dir, err := filepath.Abs(c.Dir) // as dragonboat does
	if err != nil {
		return fmt.Errorf("find %s: %w", c.Dir, err)
	}
	h.files.root = dir
	replicas, err := c.Log.ListNodeInfo()
	if err != nil {
		return err
	}
	// A restore writes logs but no directory.
	ran := slices.ContainsFunc(replicas, func(id raftio.NodeInfo) bool { return !c.Log.OnlyImported(id) })
	if _, err := c.FS.Stat(filepath.Join(dir, flagFile)); ran && errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: the log has %d replicas and %s no %s", ErrDataMissing, len(replicas), dir, flagFile)
	}
	if !ran { // no replica ever ran here, but the first start may have crashed
		if err := errors.Join(dropDamaged(c.FS, filepath.Join(dir, flagFile)), dropDamaged(c.FS, filepath.Join(dir, idFile))); err != nil {
			return err
		}
	}
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read the machine's name: %w", err)
	}
	if err := adoptHostname(c.FS, dir, host); err != nil {
		return err
	}
	h.snapshots = filepath.Join(dir, host, fmt.Sprintf("%020d", deployment(c.Cluster)))
	if err := dropFormer(c.FS, h.snapshots, replicas); err != nil {
		c.Logger.Warn("files of former replicas stay", "err", err)
	}
	return nil
}
