package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// This file finds directories where release 0.1.0 created them.

// isLiteral reports whether all of path that expand would change or reject exists as it is written.
func isLiteral(path string, exists func(...string) bool) bool {
	for !exists(path) {
		parent := filepath.Dir(path)
		expanded, _ := expand(parent)
		last, _ := expandVariables(filepath.Base(path))
		if expanded == parent || parent == path || last != filepath.Base(path) {
			return false
		}
		path = parent
	}
	return true
}

// findRaftDir returns the path of dragonboat's directory. Release 0.1.0 located it with
// filepath.Abs, which leaves the data directory if the path begins with ".." and $PWD contains a
// symbolic link. Such a directory stays in use.
func (d *Dir) findRaftDir(typed string) string {
	inside := d.Path(RaftDir)
	if _, err := d.fs.Stat(inside); !errors.Is(err, fs.ErrNotExist) || !d.state.Started {
		return inside
	}
	if outside, err := filepath.Abs(filepath.Join(typed, RaftDir)); err == nil {
		if _, err := d.fs.Stat(outside); err == nil {
			return outside
		}
	}
	return inside
}
