package storage

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS puts the store's file system below it, so that a failed write becomes the store's failure and nothing worse. Pebble by itself panics when it cannot
// make or close a file of its log, at a point where a deferred unlock turns the panic into a fatal error of the runtime that nothing recovers; it stands
// still, with locks that readers wait for, when it cannot write its manifest; and it repeats a failed flush at once, again and again.
//
// The first failure is reported as by Fatalf. From then on the next start finds what a crash at that point would have left: nothing is written to the log
// or the manifest and no file is removed, while pebble is told that all went well, and the files that it makes are in memory. Do tells its callers of
// the failure instead, so nothing is acknowledged.
//
// It also notes what is synced, for CheckSynced.
func (p *Guard) FS(fs vfs.FS) vfs.FS { return &storeFS{FS: fs, p: p, late: vfs.NewMem()} }

type storeFS struct {
	vfs.FS
	p    *Guard
	late *vfs.MemFS // what was made after the failure

	witness witness
}

func isWAL(name string) bool { return strings.HasSuffix(name, ".log") }

// isRecord says whether a file is one that pebble cannot go on without: of its log or its manifest, or the marker that names the latter. Pebble reads
// none of them before the next start.
func (f *storeFS) isRecord(name string) bool {
	base := f.PathBase(name)
	return isWAL(base) || strings.HasPrefix(base, "MANIFEST") || strings.HasPrefix(base, "marker")
}

// makeFile runs create, and makes an error of it the store's failure. After a failure no more files are made on the disk: of the logs there pebble allows
// only the last one to end in the middle.
func (f *storeFS) makeFile(name string, create func() (vfs.File, error)) (vfs.File, error) {
	if f.p.Err() == nil {
		file, err := f.created(name, func() (vfs.File, error) { return Opened(create) })
		if err == nil {
			return file, nil
		}
		f.p.broke(err)
		if !f.isRecord(name) {
			return nil, err
		}
	}
	if err := f.late.MkdirAll(f.PathDir(name), 0o755); err != nil {
		return nil, err
	}
	file, err := f.late.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil || !f.isRecord(name) {
		return file, err
	}
	return &recordFile{File: file, p: f.p, size: math.MaxInt64}, nil
}

// created is the file that create makes, with what its kind needs around it.
func (f *storeFS) created(name string, create func() (vfs.File, error)) (file vfs.File, err error) {
	if !f.isRecord(name) {
		defer f.p.uses.Begin().End()
		if file, err = create(); err != nil {
			return nil, err
		}
		return newTableFile(file, f.p), nil
	}
	r := &recordFile{p: f.p, size: math.MaxInt64}
	if err := f.p.timing.step(false, func() error { return f.createRecord(r, name, create) }); err != nil {
		return nil, err
	}
	if i, err := r.Stat(); err == nil && isWAL(name) && r.Fd() != vfs.InvalidFd { // one that is used again has its former size
		r.size = i.Size()
	}
	return r, nil
}

// createRecord gives r the file that create makes, and tells the witness if that is a log or a manifest.
func (f *storeFS) createRecord(r *recordFile, name string, create func() (vfs.File, error)) (err error) {
	if err := f.witness.forget(f.FS, name); err != nil { // a store whose first start was cut short makes its manifest anew
		return err
	}
	if r.File, err = create(); err != nil {
		return err
	}
	if r.written.number = numberOf(f.PathBase(name)); r.written.number == 0 {
		return nil
	}
	if !isWAL(name) { // the witness is to name nothing that a crash may take away. Pebble sees to that for a log, before it writes to it
		err = SyncDir(f.FS, f.PathDir(name))
	}
	if err == nil {
		r.testimony, err = f.witness.begin(f.FS, f.PathDir(name), r.written)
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

// Create makes a file.
func (f *storeFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.makeFile(name, func() (vfs.File, error) { return f.FS.Create(name, c) })
}

// ReuseForWrite makes a file out of an old one.
func (f *storeFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	tried := false
	return f.makeFile(name, func() (vfs.File, error) {
		if tried { // it may have been renamed, and not opened
			if _, err := f.FS.Stat(old); errors.Is(err, fs.ErrNotExist) {
				return f.FS.Create(name, c)
			}
		}
		tried = true
		if err := f.witness.forget(f.FS, old); err != nil {
			return nil, err
		}
		return f.FS.ReuseForWrite(old, name, c)
	})
}

// Open opens a file for reading.
func (f *storeFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if f.p.Err() != nil {
		if file, err := f.late.Open(name, o...); err == nil {
			return file, nil
		}
	}
	defer f.p.uses.Begin().End()
	file, err := Opened(func() (vfs.File, error) { return f.FS.Open(name, o...) })
	if err != nil {
		return nil, f.p.unread(err)
	}
	return &readFile{file, f.p}, nil
}

// Stat tells of a file.
func (f *storeFS) Stat(name string) (vfs.FileInfo, error) {
	if f.p.Err() != nil {
		if i, err := f.late.Stat(name); err == nil {
			return i, nil
		}
	}
	return f.FS.Stat(name)
}

// Remove removes a file, or after a failure does as if: what needs it no more was not written.
func (f *storeFS) Remove(name string) error {
	if f.p.Err() != nil {
		_ = f.late.Remove(name) // if it is there
		return nil
	}
	defer f.p.uses.Begin().End()
	if err := f.witness.forget(f.FS, name); err != nil {
		f.p.broke(err)
		return nil
	}
	return f.FS.Remove(name)
}

// Rename renames a file, or after a failure does as if.
func (f *storeFS) Rename(old, name string) error {
	if f.p.Err() != nil {
		_ = f.late.Rename(old, name) // if it is there
		return nil
	}
	defer f.p.uses.Begin().End()
	return f.FS.Rename(old, name)
}

// OpenDir opens a directory, whose syncs fail as a log file's do: new log files need them.
func (f *storeFS) OpenDir(name string) (vfs.File, error) {
	file, err := Opened(func() (vfs.File, error) { return f.FS.OpenDir(name) })
	if err != nil {
		return nil, err
	}
	return &recordFile{File: file, p: f.p}, nil
}

// Unwrap is the file system below.
func (f *storeFS) Unwrap() vfs.FS { return f.FS }

// readFile is a file that is read.
type readFile struct {
	vfs.File
	p *Guard
}

// unread takes an error of reading or opening a file for the store's failure, unless it is one that Pebble expects. By itself that repeats a compaction whose input cannot be read, without a
// pause and without end, and the records in there are missing for as long.
func (p *Guard) unread(err error) error {
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, fs.ErrClosed) && !errors.Is(err, fs.ErrNotExist) {
		p.broke(err)
	}
	return err
}

// Stat tells of the file. Pebble asks for its size before it reads it.
func (f *readFile) Stat() (vfs.FileInfo, error) {
	i, err := f.File.Stat()
	return i, f.p.unread(err)
}

// Read reads.
func (f *readFile) Read(b []byte) (int, error) {
	defer f.p.uses.Begin().End()
	n, err := f.File.Read(b)
	return n, f.p.unread(err)
}

// ReadAt reads.
func (f *readFile) ReadAt(b []byte, off int64) (int, error) {
	defer f.p.uses.Begin().End()
	n, err := f.File.ReadAt(b, off)
	return n, f.p.unread(err)
}

// recordFile is a log file, one of the manifest, or the directory that they are in.
type recordFile struct {
	vfs.File
	p         *Guard
	size      int64 // up to which the file has blocks of its own; math.MaxInt64: it is not lengthened ahead, as one in memory is not
	written   extent
	testimony testimony
}

// lengthenBy is by how much a log file grows ahead of what is written to it.
const lengthenBy = 256 << 10

var zeros [lengthenBy]byte

// lengthen writes zeros behind what was written, once that has reached the end of the file. A sync that finds the file as long as before, with
// its blocks in place, has only data to write; else it writes the file system's journal too, which takes about as long again. Pebble takes
// zeros, like what is left of a file's former use, for the log's end.
func (f *recordFile) lengthen() {
	at := int64(f.written.length)
	if at <= f.size {
		return
	}
	f.size = at + lengthenBy
	if _, err := f.File.WriteAt(zeros[:], at); err != nil {
		f.size = math.MaxInt64 // nothing is lost; if the disk is full or broken, the log's own writes will say so
	}
}

// do runs call unless the store has failed, and makes an error of it the store's failure.
func (f *recordFile) do(sync bool, call func() error) {
	if f.p.Err() != nil {
		return
	}
	if err := f.p.timing.step(sync, call); err != nil {
		f.p.broke(err)
	}
}

// Write writes, or after a failure does as if.
func (f *recordFile) Write(b []byte) (int, error) {
	f.do(false, func() error {
		f.written.grow(b) // first: a file may change what it is given
		_, err := f.File.Write(b)
		if err == nil {
			f.lengthen()
		}
		return err
	})
	return len(b), nil
}

// Preallocate reserves space. It may fail, as it does where the file system cannot: if there is no room the log's own writes will say so.
func (f *recordFile) Preallocate(offset, length int64) error {
	if f.p.Err() != nil {
		return nil
	}
	return f.p.timing.step(false, func() error { return f.File.Preallocate(offset, length) })
}

// Sync syncs, or after a failure does as if.
func (f *recordFile) Sync() error {
	f.sync(f.File.Sync)
	return nil
}

// SyncData syncs, or after a failure does as if.
func (f *recordFile) SyncData() error {
	f.sync(f.File.SyncData)
	return nil
}

// sync makes all that was written durable by call, and tells the witness before anything is acknowledged.
func (f *recordFile) sync(call func() error) {
	f.do(true, func() error {
		if err := call(); err != nil {
			return err
		}
		return f.testimony.synced(f.written)
	})
}

// SyncTo syncs, or after a failure does as if.
func (f *recordFile) SyncTo(length int64) (full bool, err error) {
	full = true
	f.do(true, func() error {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, nil
}

// Close closes the file.
func (f *recordFile) Close() error {
	if err := errors.Join(f.File.Close(), f.testimony.close()); err != nil && f.p.Err() == nil {
		f.p.broke(err)
	}
	return nil
}
