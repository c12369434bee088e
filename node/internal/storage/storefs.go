package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS wraps the store's file system so that a disk error fails the store cleanly. Without it, Pebble
// panics unrecoverably when it cannot create or close a log file, blocks readers forever when it
// cannot write its manifest, and retries a failed flush in a tight loop.
//
// The first error is reported like a call of Fatalf. After that, the disk stays as a crash would
// have left it: the log and the manifest are not written, no file is removed, and new files are
// created in memory. Pebble is told that these operations succeeded, but Do returns the failure, so
// no write is acknowledged.
//
// FS also keeps the sync journal that CheckSynced reads.
func (g *Guard) FS(fs vfs.FS) vfs.FS { return &storeFS{FS: fs, guard: g, mem: vfs.NewMem()} }

type storeFS struct {
	vfs.FS
	guard *Guard
	mem   *vfs.MemFS // holds the files created after a failure
}

func isWAL(name string) bool { return strings.HasSuffix(name, ".log") }

// isCritical reports whether Pebble treats a write error on the file as fatal. That is true of the
// write-ahead log, the manifest and the marker that names the manifest. Pebble reads these files
// only when it opens the store.
func (f *storeFS) isCritical(name string) bool {
	base := f.PathBase(name)
	return isWAL(base) || strings.HasPrefix(base, "MANIFEST") || strings.HasPrefix(base, "marker")
}

// makeFile runs create and fails the store on an error. After a failure, files are created in
// memory, because Pebble allows only the last log on disk to be truncated.
func (f *storeFS) makeFile(name string, create func() (vfs.File, error)) (vfs.File, error) {
	if f.guard.Err() == nil {
		file, err := f.createWrapped(name, func() (vfs.File, error) { return Opened(create) })
		if err == nil {
			return file, nil
		}
		f.guard.failDisk(err)
		if !f.isCritical(name) {
			return nil, err
		}
	}
	if err := f.mem.MkdirAll(f.PathDir(name), 0o755); err != nil {
		return nil, err
	}
	file, err := f.mem.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil || !f.isCritical(name) {
		return file, err
	}
	return &criticalFile{File: file, guard: f.guard, size: math.MaxInt64}, nil
}

// createWrapped runs create and wraps the file as a tableFile or a criticalFile.
func (f *storeFS) createWrapped(name string, create func() (vfs.File, error)) (file vfs.File, err error) {
	if !f.isCritical(name) {
		defer f.guard.uses.Begin().End()
		file, err = create()
		if err != nil {
			return nil, err
		}
		return newTableFile(file, f.guard), nil
	}
	r := &criticalFile{guard: f.guard, size: math.MaxInt64}
	if err := f.guard.timing.step(false, func() error { return f.createCritical(r, name, create) }); err != nil {
		return nil, err
	}
	if i, err := r.Stat(); err == nil && isWAL(name) && r.Fd() != vfs.InvalidFd { // a recycled file keeps its size
		r.size = i.Size()
	}
	return r, nil
}

// createCritical sets r's file to the result of create. It adds a log or a manifest to the journal.
func (f *storeFS) createCritical(r *criticalFile, name string, create func() (vfs.File, error)) (err error) {
	// The name may be in the journal: Pebble recreates the manifest after an interrupted first start.
	if err := f.guard.journal.forget(f.FS, name); err != nil {
		return err
	}
	r.File, err = create()
	if err != nil {
		return err
	}
	r.written.id = fileID(f.PathBase(name))
	if r.written.id == 0 {
		return nil
	}
	// The journal must not list a file that a crash could remove. For a log, Pebble syncs the
	// directory itself before the first write.
	if !isWAL(name) {
		err = SyncDir(f.FS, f.PathDir(name))
	}
	if err == nil {
		r.entry, err = f.guard.journal.begin(f.FS, f.PathDir(name), r.written)
	}
	if err != nil {
		return errors.Join(err, r.File.Close())
	}
	return nil
}

// SyncDir makes the names in a directory durable.
func SyncDir(disk vfs.FS, name string) error {
	dir, err := Opened(func() (vfs.File, error) { return disk.OpenDir(name) })
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Create creates a file.
func (f *storeFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.makeFile(name, func() (vfs.File, error) { return f.FS.Create(name, c) })
}

// ReuseForWrite recycles an old file under a new name.
func (f *storeFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.makeFile(name, func() (vfs.File, error) {
		if err := f.guard.journal.forgetFor(f.FS, old, fileID(f.PathBase(name))); err != nil {
			return nil, err
		}
		file, err := f.FS.ReuseForWrite(old, name, c)
		// The spare file was deleted, or an earlier attempt renamed it without opening it.
		if errors.Is(err, fs.ErrNotExist) {
			return f.FS.Create(name, c)
		}
		return file, err
	})
}

// Open opens a file for reading.
func (f *storeFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if f.guard.Err() != nil {
		if file, err := f.mem.Open(name, o...); err == nil {
			return file, nil
		}
	}
	defer f.guard.uses.Begin().End()
	file, err := Opened(func() (vfs.File, error) { return f.FS.Open(name, o...) })
	if err != nil {
		return nil, f.guard.checkRead(err)
	}
	return &readFile{file, f.guard, f.PathBase(name)}, nil
}

// Stat describes a file.
func (f *storeFS) Stat(name string) (vfs.FileInfo, error) {
	if f.guard.Err() != nil {
		if i, err := f.mem.Stat(name); err == nil {
			return i, nil
		}
	}
	return f.FS.Stat(name)
}

// Remove removes a file. After a failure the file stays on disk, because the writes that made it
// obsolete were discarded.
func (f *storeFS) Remove(name string) error {
	if f.guard.Err() != nil {
		_ = f.mem.Remove(name) // the file may be on disk instead
		return nil
	}
	defer f.guard.uses.Begin().End()
	if err := f.guard.journal.forget(f.FS, name); err != nil {
		f.guard.failDisk(err)
		return nil
	}
	return f.FS.Remove(name)
}

// Rename renames a file. After a failure it leaves the disk unchanged.
func (f *storeFS) Rename(old, name string) error {
	if f.guard.Err() != nil {
		_ = f.mem.Rename(old, name) // the file may be on disk instead
		return nil
	}
	defer f.guard.uses.Begin().End()
	return f.FS.Rename(old, name)
}

// OpenDir opens a directory. Its syncs are critical, because new log files depend on them.
func (f *storeFS) OpenDir(name string) (vfs.File, error) {
	file, err := Opened(func() (vfs.File, error) { return f.FS.OpenDir(name) })
	if err != nil {
		return nil, err
	}
	return &criticalFile{File: file, guard: f.guard}, nil
}

// Unwrap returns the underlying file system.
func (f *storeFS) Unwrap() vfs.FS { return f.FS }

// A readFile is a file opened for reading. Its errors fail the store.
type readFile struct {
	vfs.File
	guard *Guard
	name  string
}

// checkRead returns err, and fails the store unless err is one that Pebble expects. Otherwise
// Pebble would retry a compaction with unreadable input forever, and the records in that input
// would stay unavailable.
func (g *Guard) checkRead(err error) error {
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, fs.ErrClosed) && !errors.Is(err, fs.ErrNotExist) {
		g.failDisk(err)
	}
	return err
}

// Stat describes the file. Pebble calls it before reading.
func (f *readFile) Stat() (vfs.FileInfo, error) {
	i, err := f.File.Stat()
	return i, f.guard.checkRead(err)
}

// Read implements io.Reader.
func (f *readFile) Read(b []byte) (int, error) {
	defer f.guard.uses.Begin().End()
	n, err := f.File.Read(b)
	return n, f.guard.checkRead(err)
}

// ReadAt implements io.ReaderAt. Pebble never reads beyond the end of a table, so a short read is damage,
// which Pebble then reports like a wrong checksum.
func (f *readFile) ReadAt(b []byte, off int64) (int, error) {
	defer f.guard.uses.Begin().End()
	n, err := f.File.ReadAt(b, off)
	if n < len(b) && errors.Is(err, io.EOF) && strings.HasSuffix(f.name, ".sst") {
		return n, fmt.Errorf("%w: %w: %s ends before byte %d", ErrDamaged, pebble.ErrCorruption, f.name, off+int64(len(b)))
	}
	return n, f.guard.checkRead(err)
}
