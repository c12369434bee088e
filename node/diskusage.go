package node

import (
	"fmt"

	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// DiskUsage describes the volume of a node's data directory, in bytes.
type DiskUsage struct {
	// Database is the size of the node's database, which has the state and the Raft logs.
	Database uint64 `json:"database"`
	Free     uint64 `json:"free"`  // Free is the space that is available to the process.
	Total    uint64 `json:"total"` // Total is the size of the volume.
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
	names, err := fs.List(dir)
	if err != nil {
		return DiskUsage{}, fmt.Errorf("disk usage: %w", err)
	}
	u := DiskUsage{Free: volume.AvailBytes, Total: volume.TotalBytes}
	for _, name := range names {
		if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil { // A compaction may have deleted it.
			u.Database += uint64(info.Size())
		}
	}
	return u, nil
}
