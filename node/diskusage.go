package node

import (
	"fmt"

	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
)

// DiskUsage describes the volume of a node's data directory. Sizes are in bytes.
type DiskUsage struct {
	// Database is the size of the node's database, which has the state and the Raft logs.
	Database uint64 `json:"database"`
	Free     uint64 `json:"free"`  // Free is the space that is available to the process.
	Total    uint64 `json:"total"` // Total is the size of the volume.
	// FreeInodes and Inodes count the files that the volume can still hold, and can hold in all. They are
	// zero if it has no such limit, and on systems other than Linux.
	FreeInodes uint64 `json:"free_inodes,omitempty"`
	Inodes     uint64 `json:"inodes,omitempty"`
}

// DiskUsage measures the node's disk. Unlike [Node.Stats], it reads the file system, so it blocks
// for as long as the disk hangs. A node without [Config.Dir] reports zeros.
func (n *Node) DiskUsage() (DiskUsage, error) {
	if n.diskless() {
		return DiskUsage{}, nil
	}
	fs, dir := n.rt.Env.FS, n.dir.Path(datadir.StateDir)
	volume, err := fs.GetDiskUsage(dir)
	if err != nil {
		return DiskUsage{}, fmt.Errorf("disk usage: %w", err)
	}
	size, err := disk.DatabaseBytes(fs, n.dir.Path())
	if err != nil {
		return DiskUsage{}, fmt.Errorf("disk usage: %w", err)
	}
	u := DiskUsage{Database: size, Free: volume.AvailBytes, Total: volume.TotalBytes}
	u.FreeInodes, u.Inodes = n.store.Inodes()
	return u, nil
}

const fewInodesProblem = "the disk is nearly out of inodes"

// inodeFindings explains a disk that counts as nearly full although it may have free bytes.
func (n *Node) inodeFindings() []finding.Finding {
	if n.cfg.NoReplicas || !n.store.FewInodes() {
		return nil
	}
	return []finding.Finding{{Code: finding.DiskLow, Text: fewInodesProblem}}
}
