package datadir

import (
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// RaftDenied returns a permission error if this process may not use one of dragonboat's files, and
// nil otherwise. It explains a failed start, because dragonboat drops the cause of some errors.
func (d *Dir) RaftDenied() error { return denied(d.fs, d.raftDir) }

// denied returns the first permission error at or below path.
func denied(disk vfs.FS, path string) error {
	var names []string
	info, err := disk.Stat(path)
	switch {
	case err != nil:
	case info.IsDir():
		names, err = disk.List(path)
	case info.Mode().IsRegular():
		var f vfs.File
		f, err = disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
		if err == nil {
			err = f.Close()
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	for _, name := range names {
		if err := denied(disk, disk.PathJoin(path, name)); err != nil {
			return err
		}
	}
	return nil
}
