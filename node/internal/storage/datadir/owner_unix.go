//go:build unix

package datadir

import (
	"io/fs"
	"syscall"
)

// ownerOf returns the user and group of a file, or zeros if its file system has none.
func ownerOf(info fs.FileInfo) (uid, gid int) {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(s.Uid), int(s.Gid)
	}
	return 0, 0
}
