package env

import "golang.org/x/sys/unix"

func countInodes(path string) (free, total uint64) {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil {
		return 0, 0
	}
	return s.Ffree, s.Files
}
