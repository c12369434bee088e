package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"
)

// ErrGone means that the directory's path no longer leads to the files that the node has open.
// Writes to those files still succeed, but a restart would not find them.
var ErrGone = errors.New("data directory is gone")

// pinnedFiles are the files that must stay in place while the node runs.
type pinnedFiles struct {
	mu    sync.Mutex // guards files
	files []pinnedFile
}

type pinnedFile struct {
	path string
	info fs.FileInfo // nil if the file only has to exist
}

func (f pinnedFile) replaced() bool {
	if f.info == nil {
		return false
	}
	now, err := os.Stat(f.path)
	return err == nil && !os.SameFile(f.info, now)
}

// Pin makes Check require that path exists.
func (d *Dir) Pin(path string) { d.pin(pinnedFile{path: path}) }

// PinOpen makes Check require that path remains the same file. The node must keep that file open,
// so that its inode number cannot be reused.
func (d *Dir) PinOpen(path string) {
	f := pinnedFile{path: path}
	// Files in memory have no identity. SameFile accepts only results of package os, and on Windows
	// it reads the identity at its first call.
	if info, err := d.fs.Stat(path); err == nil && info.Sys() != nil {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, info) {
			f.info = info
		}
	}
	d.pin(f)
}

func (d *Dir) pin(f pinnedFile) {
	d.pinned.mu.Lock()
	defer d.pinned.mu.Unlock()
	d.pinned.files = append(d.pinned.files, f)
}

// Check returns ErrGone if a pinned file was deleted, moved, replaced or unmounted. It ignores
// errors that do not prove that.
func (d *Dir) Check() error {
	d.pinned.mu.Lock()
	files := slices.Clone(d.pinned.files)
	d.pinned.mu.Unlock()
	for _, f := range files {
		switch _, err := d.fs.Stat(f.path); {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR),
			errors.Is(err, syscall.ESTALE), errors.Is(err, syscall.ENOTCONN), errors.Is(err, syscall.ENODEV):
			return fmt.Errorf("%w: %w", ErrGone, err)
		case err == nil && f.replaced():
			return fmt.Errorf("%w: %s is now a different file", ErrGone, f.path)
		}
	}
	return nil
}

// Replaced reports whether another file has taken the place of a pinned file.
func (d *Dir) Replaced() bool {
	d.pinned.mu.Lock()
	files := slices.Clone(d.pinned.files)
	d.pinned.mu.Unlock()
	return slices.ContainsFunc(files, pinnedFile.replaced)
}
