package writeback

import (
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Room returns the size that a new file in dir may have. A database may share the volume, so the file must
// leave the margin below which a node counts its disk as nearly full. If the free space is unknown, the
// room is unlimited.
func Room(dir string) int64 {
	u, err := vfs.Default.GetDiskUsage(dir)
	if err != nil {
		return math.MaxInt64
	}
	room := u.AvailBytes - min(u.AvailBytes, Margin(u))
	return int64(min(room, math.MaxInt64))
}

// Margin returns the number of free bytes below which a disk is nearly full. The margin is enough for
// the work that continues, and to notice the shortage in time.
func Margin(u vfs.DiskUsage) uint64 { return min(256<<20, u.TotalBytes/20) }
