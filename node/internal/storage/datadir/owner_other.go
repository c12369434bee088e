//go:build !unix

package datadir

import "io/fs"

// ownerOf returns zeros, because new files inherit their permissions on this system.
func ownerOf(fs.FileInfo) (uid, gid int) { return 0, 0 }
