package nodetest

import (
	"errors"
	"io"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

var errPowerLost = errors.New("the node was killed")

// logFS is the file system for dragonboat's files.
type logFS struct {
	*raftvfs.MemFS
	open *openFiles
}

func (f logFS) Create(name string) (raftvfs.File, error) {
	file, err := f.MemFS.Create(name)
	return f.count(name, file, err)
}

func (f logFS) Open(name string, o ...raftvfs.OpenOption) (raftvfs.File, error) {
	file, err := f.MemFS.Open(name, o...)
	return f.count(name, file, err)
}

func (f logFS) OpenDir(name string) (raftvfs.File, error) {
	file, err := f.MemFS.OpenDir(name)
	return f.count(name, file, err)
}

func (f logFS) OpenForAppend(name string) (raftvfs.File, error) {
	file, err := f.MemFS.OpenForAppend(name)
	return f.count(name, file, err)
}

func (f logFS) ReuseForWrite(from, to string) (raftvfs.File, error) {
	file, err := f.MemFS.ReuseForWrite(from, to)
	return f.count(to, file, err)
}

func (f logFS) Lock(name string) (io.Closer, error) {
	l, err := f.MemFS.Lock(name)
	if err != nil {
		return nil, err
	}
	return &counted{l, f.open.opened(name)}, nil
}

// stateFS is the file system of a node's database and of its own files, with the disk's faults.
type stateFS struct {
	vfs.FS
	f *faults
}

func (s *stateFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := s.f.write(); err != nil {
		return nil, err
	}
	f, err := s.FS.Create(name, c)
	return s.wrap(name, f, err)
}

func (s *stateFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := s.FS.Open(name, o...)
	return s.wrap(name, f, err)
}

func (s *stateFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := s.FS.OpenReadWrite(name, c, o...)
	return s.wrap(name, f, err)
}

func (s *stateFS) OpenDir(name string) (vfs.File, error) {
	f, err := s.FS.OpenDir(name)
	return s.wrap(name, f, err)
}

func (s *stateFS) Lock(name string) (io.Closer, error) {
	s.f.await() // stands for the syncs with which the database opens
	l, err := s.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	return &counted{l, s.f.d.open.opened(name)}, nil
}

func (s *stateFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := s.f.write(); err != nil {
		return nil, err
	}
	s.f.d.gate.RLock() // MemFS read-locks twice here, and a crash in between would deadlock
	defer s.f.d.gate.RUnlock()
	f, err := s.FS.ReuseForWrite(from, to, c)
	return s.wrap(to, f, err)
}

func (s *stateFS) Rename(from, to string) error {
	if err := s.f.write(); err != nil {
		return err
	}
	return s.FS.Rename(from, to)
}

func (s *stateFS) Link(from, to string) error {
	if err := s.f.write(); err != nil {
		return err
	}
	return s.FS.Link(from, to)
}

func (s *stateFS) GetDiskUsage(string) (vfs.DiskUsage, error) { return s.f.usage(s.FS), nil }

func (s *stateFS) Unwrap() vfs.FS { return s.FS }

// inDatabase reports whether name is the database's directory or a file in it.
func inDatabase(name string) bool {
	return path.Base(name) == datadir.StateDir || path.Base(path.Dir(name)) == datadir.StateDir
}

// stateFile is an open file of a stateFS.
type stateFile struct {
	vfs.File
	fs     vfs.FS
	f      *faults
	closed func()
	offset int64 // of the next Write

	database bool // see inDatabase
}

func (s *stateFile) Close() error {
	s.closed()
	return s.File.Close()
}

func (s *stateFile) Write(b []byte) (int, error) {
	if err := s.admit(s.offset + int64(len(b))); err != nil {
		return 0, err
	}
	n, err := s.File.Write(b)
	s.offset += int64(n)
	return n, err
}

func (s *stateFile) WriteAt(b []byte, off int64) (int, error) {
	if err := s.admit(off + int64(len(b))); err != nil {
		return 0, err
	}
	return s.File.WriteAt(b, off)
}

func (s *stateFile) Sync() error { return s.sync(s.File.Sync) }

func (s *stateFile) SyncData() error { return s.sync(s.File.SyncData) }

func (s *stateFile) SyncTo(length int64) (full bool, err error) {
	err = s.sync(func() (err error) {
		full, err = s.File.SyncTo(length)
		return err
	})
	return full, err
}

// sync applies the disk's faults to a sync, which either precedes a power failure or fails. The
// database does not wait here but in env.Env.AwaitSync.
func (s *stateFile) sync(syncFile func() error) error {
	if !s.database {
		s.f.await()
	}
	if err := s.f.sync(); err != nil {
		return err
	}
	s.f.d.gate.RLock()
	defer s.f.d.gate.RUnlock()
	if s.f.powerLost {
		return errPowerLost
	}
	return syncFile()
}
