package storage

import (
	"errors"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A journal maintains journalFile. Each writer uses its own file handle. The zero value is ready.
type journal struct {
	// mu guards the fields below. It is held while the file is read or written, so that updates
	// reach the file in order. It is never held during a sync.
	mu      sync.Mutex
	loaded  bool
	extents []extent
	buf     []byte
}

// open opens journalFile in dir. The first call durably drops the entries of missing files, because
// Pebble may reuse their names.
func (j *journal) open(disk vfs.FS, dir string) (vfs.File, error) {
	f, err := Opened(func() (vfs.File, error) {
		return disk.OpenReadWrite(disk.PathJoin(dir, journalFile), vfs.WriteCategoryUnspecified)
	})
	if err != nil {
		return nil, err
	}
	first, err := j.load(disk, dir, f)
	if first && err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (j *journal) load(disk vfs.FS, dir string, f vfs.File) (first bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.loaded {
		return false, nil
	}
	es, files, err := readJournal(disk, dir)
	if err != nil {
		return false, err
	}
	j.loaded, j.extents = true, slices.DeleteFunc(es, func(e extent) bool { return files[e.id] == "" })
	return true, j.writeLocked(f)
}

// list returns the current extents.
func (j *journal) list() []extent {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.extents)
}

// record marks e as durable. f is a handle from open.
func (j *journal) record(f vfs.File, e extent) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.extents = append(j.withoutLocked(e.id), e)
	return j.writeLocked(f)
}

// forget durably drops a file's entry. Call it before the file is removed or replaced.
func (j *journal) forget(disk vfs.FS, name string) error { return j.forgetFor(disk, name, 0) }

// forgetFor is forget for a file that is about to be renamed to the file with the ID successor.
//
// Pebble blocks all writes while it recycles a log, so the sync is left out if the successor is newer
// than all entries. CheckSynced accepts a missing file beside such a file.
func (j *journal) forgetFor(disk vfs.FS, name string, successor uint64) error {
	id := fileID(disk.PathBase(name))
	if id == 0 {
		return nil
	}
	f, err := j.open(disk, disk.PathDir(name))
	if err != nil {
		return err
	}
	needsSync, err := j.drop(f, id, successor)
	if needsSync && err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (j *journal) drop(f vfs.File, id, successor uint64) (needsSync bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	before, excused := len(j.extents), newerThanAll(successor, j.extents)
	j.extents = j.withoutLocked(id)
	if len(j.extents) == before {
		return false, nil
	}
	return !excused, j.writeLocked(f)
}

func (j *journal) withoutLocked(id uint64) []extent {
	return slices.DeleteFunc(j.extents, func(e extent) bool { return e.id == id })
}

func (j *journal) writeLocked(f vfs.File) error {
	j.buf = appendExtents(j.buf[:0], j.extents)
	_, err := f.WriteAt(j.buf, 0)
	return err
}

// A journalEntry updates the journal for one open log or manifest. The zero value does nothing.
type journalEntry struct {
	journal *journal
	file    vfs.File // journalFile
}

// begin adds a new, empty file in dir to the journal.
func (j *journal) begin(disk vfs.FS, dir string, e extent) (journalEntry, error) {
	f, err := j.open(disk, dir)
	if err != nil {
		return journalEntry{}, err
	}
	if err := j.record(f, e); err != nil {
		return journalEntry{}, errors.Join(err, f.Close())
	}
	return journalEntry{j, f}, nil
}

// synced records that e is durable.
func (x journalEntry) synced(e extent) error {
	if x.journal == nil {
		return nil
	}
	return x.journal.record(x.file, e)
}

func (x journalEntry) close() error {
	if x.journal == nil {
		return nil
	}
	return x.file.Close()
}
