package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/storage"
)

// restoringFile marks a directory whose restore has not finished. Open refuses such a directory,
// and the next restore replaces its content.
const restoringFile = "RESTORING"

// ErrRestoring is base.ErrInvalidDir for a directory with that mark.
var ErrRestoring = fmt.Errorf("%w", base.ErrInvalidDir)

// Stopped is the directory of a node that is not running, opened for reading only.
type Stopped struct {
	Path  string
	State State
	// Unlocked means that the lock file is not writable, so a running node would go unnoticed.
	Unlocked bool

	d *Dir
}

// OpenStopped reads a node's identity and keeps the node from starting until Close. It changes no
// file.
func OpenStopped(disk vfs.FS, typed string) (*Stopped, error) {
	path, err := resolve(disk, typed)
	if err != nil {
		return nil, err
	}
	s := &Stopped{Path: path, d: &Dir{fs: disk, dir: path}}
	if _, err := disk.Stat(s.d.Path(lockFile)); err == nil {
		switch lock, err := disk.Lock(s.d.Path(lockFile)); {
		case errors.As(err, new(*fs.PathError)):
			s.Unlocked = true
		case err != nil:
			return nil, fmt.Errorf("%w: stop the node that runs in %q: %w", base.ErrDirLocked, path, err)
		default:
			s.d.lock = lock
		}
	}
	err = s.d.load()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = fmt.Errorf("%w: %q is not a node's directory: it has no %s", base.ErrInvalid, path, IdentityFile)
	case err == nil && s.d.state.Format > dirFormat:
		err = fmt.Errorf("%w: %q has layout %d and this binary knows up to %d: run the newer binary", base.ErrInvalid, path, s.d.state.Format, dirFormat)
	case err == nil && !s.d.state.Founded:
		err = fmt.Errorf("%w: the node in %q never belonged to a cluster", base.ErrInvalid, path)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.State = s.d.state
	return s, nil
}

// Close unlocks the directory.
func (s *Stopped) Close() error {
	if s.d.lock == nil {
		return nil
	}
	return s.d.lock.Close()
}

// A Draft is a new data directory that a restore is writing. End it with Commit or Discard.
type Draft struct {
	Path string
	// OwnerErr says why Commit could not give the files to the directory's owner. Some file systems
	// refuse that, and the restore is valid nevertheless.
	OwnerErr error

	d       *Dir
	created []string // directories that did not exist, the innermost first
}

// CheckVacant returns the absolute path of a directory, or an error if a restore may not use it. It
// changes nothing.
func CheckVacant(disk vfs.FS, typed string) (string, error) {
	path, err := resolve(disk, typed)
	if err != nil {
		return "", err
	}
	return path, checkVacant(disk, path)
}

func checkVacant(disk vfs.FS, path string) error {
	names, err := disk.List(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %q cannot be used as a directory: %w", base.ErrInvalid, path, err)
	}
	harmless := []string{"lost+found", lockFile}
	if slices.Contains(names, restoringFile) {
		harmless = append(harmless, draftFiles()...)
	}
	slices.Sort(names)
	for _, name := range names {
		if !slices.Contains(harmless, name) {
			return fmt.Errorf("%w: %q is not empty (it contains %s), and a restore never overwrites data: "+
				"use a new directory, or move this one aside", base.ErrInvalid, path, name)
		}
	}
	return nil
}

// draftFiles returns what a restore writes. The marker is last, because it is removed last.
func draftFiles() []string {
	return []string{IdentityFile, IdentityFile + ".tmp", StateDir, restoringFile}
}

// NewDraft creates and locks the directory at a path from CheckVacant, and marks it as unfinished.
func NewDraft(disk vfs.FS, path string) (*Draft, error) {
	t := &Draft{Path: path, d: &Dir{fs: disk, dir: path}}
	for p := path; disk.PathDir(p) != p; p = disk.PathDir(p) {
		if _, err := disk.Stat(p); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		t.created = append(t.created, p)
	}
	err := makeDir(disk, path)
	if err == nil {
		t.d.lock, err = disk.Lock(t.d.Path(lockFile))
		if err != nil && !errors.As(err, new(*fs.PathError)) {
			return nil, fmt.Errorf("%w: another process is using %q: %w", base.ErrDirLocked, path, err)
		}
	}
	if err != nil {
		t.removeCreated()
		return nil, fmt.Errorf("create %q: %w", path, err)
	}
	// A node or another restore may have used the directory before it was locked.
	if err := checkVacant(disk, path); err != nil {
		return nil, errors.Join(err, t.d.Close())
	}
	err = errors.Join(writeSynced(disk, t.d.Path(restoringFile), nil), storage.SyncDir(disk, path))
	if err == nil {
		err = disk.RemoveAll(t.d.Path(StateDir))
	}
	if err != nil {
		return nil, errors.Join(err, t.Discard())
	}
	return t, nil
}

// Commit durably stores the node's identity, which makes the directory usable, and unlocks it.
// After an error the draft has been discarded.
func (t *Draft) Commit(st State) error {
	st.Format = dirFormat
	t.d.state = st
	err := t.d.save()
	if err == nil {
		t.OwnerErr = t.giveToOwner()
		err = t.d.fs.Remove(t.d.Path(restoringFile))
	}
	if err == nil {
		err = storage.SyncDir(t.d.fs, t.Path)
	}
	if err != nil {
		return errors.Join(err, t.Discard())
	}
	return t.d.Close()
}

// Discard removes everything that the restore has created, and unlocks the directory.
func (t *Draft) Discard() error {
	for _, name := range draftFiles() {
		if err := t.d.fs.RemoveAll(t.d.Path(name)); err != nil {
			return errors.Join(fmt.Errorf("remove the unfinished directory: %w", err), t.d.Close())
		}
	}
	err := t.d.Close()
	_ = t.d.fs.Remove(t.d.Path(lockFile)) // A lock file that stays is harmless.
	t.removeCreated()
	return err
}

func (t *Draft) removeCreated() {
	for _, p := range t.created {
		_ = t.d.fs.Remove(p) // This fails if another program has put something there.
	}
}

// checkRestored rejects a directory whose restore was interrupted.
func (d *Dir) checkRestored() error {
	if _, err := d.fs.Stat(d.Path(restoringFile)); err == nil {
		return fmt.Errorf("%w: Config.Dir = %q holds a restore that was interrupted: run the restore again", ErrRestoring, d.dir)
	}
	return nil
}
