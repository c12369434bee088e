package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// A replica's directory is empty until its first snapshot, and clean-up jobs delete empty directories.
// Dragonboat's workers panic if a directory or a file that they have made is missing. So the file
// system recreates their directories, and fails the node if a file is gone.

// needed reports whether a worker would panic without the file or directory. The transport recovers from
// the panics about a snapshot that is being received, and the leader then sends it again.
func (f *files) needed(name string) bool {
	_, started := f.started.Load(replicaOf(name))
	return started && !strings.Contains(name, ".receiving")
}

// inDir calls open, which needs dir. If dir is missing, inDir recreates it and calls open again.
func (f *files) inDir(dir string, open func() (raftvfs.File, error)) (raftvfs.File, error) {
	file, err := open()
	if !errors.Is(err, fs.ErrNotExist) || !f.needed(dir) {
		return file, err
	}
	if err := f.recreateDir(dir); err != nil {
		return nil, f.mustExist(dir, err)
	}
	file, err = open()
	return file, f.mustExist(dir, err)
}

// recreateDir durably creates dir and its parents below the host's directory. The host's directory
// itself is never empty, so its absence means that the data is gone.
func (f *files) recreateDir(dir string) error {
	_, err := f.FS.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) || len(dir) <= len(f.root) {
		return err
	}
	if err := f.recreateDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := f.FS.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return syncDir(f.FS, filepath.Dir(dir))
}

// mustExist turns the absence of a needed file into an error that check does not tolerate.
func (f *files) mustExist(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) && f.needed(name) {
		return fmt.Errorf("%w: %s is missing", storage.ErrDamaged, name)
	}
	return err
}
