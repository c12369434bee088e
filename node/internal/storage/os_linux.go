package storage

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// errCorruptFS is how ext4 and XFS report damage to their own structures.
const errCorruptFS = unix.EUCLEAN

// dropPageCache makes the next reads of f go to the disk. A cached copy would hide damage there.
func dropPageCache(f vfs.File) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED) // Not every file system takes advice.
	}
}
