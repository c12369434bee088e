package raft

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// files is the file system for dragonboat's own files. Dragonboat ends the process if its workers
// cannot read or write them, so such an error fails the node and ends the worker instead. While the
// host opens, or starts or erases a replica, errors on the files involved are returned, because
// those calls recover from panics.
type files struct {
	raftvfs.FS
	fail func(err error) // ends the goroutine
	uses *storage.Uses
	root string // the host's directory

	started sync.Map // has each Replica from its start until it is erased
	// lastReturned is the latest failure that check has left to dragonboat, which may swallow it.
	lastReturned atomic.Pointer[error]

	mu  sync.Mutex // guards own
	own []Replica  // replicas that such calls work on; the zero value means all
}

// entered notes that a call works on the files of r until left is called.
func (f *files) entered(r Replica) (left func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.own = append(f.own, r)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		i := slices.Index(f.own, r)
		f.own = slices.Delete(f.own, i, i+1)
	}
}

// returned reports whether an error on that file should be returned to the host's caller. It should
// not if the file belongs to another replica.
func (f *files) returned(name string) bool {
	of := replicaOf(name)
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.own, func(r Replica) bool { return r == of || r == Replica{} || of == Replica{} })
}

// replicaOf returns the replica that a file belongs to, or zero if it belongs to no single replica.
func replicaOf(name string) Replica {
	for part := range strings.SplitSeq(name, string(filepath.Separator)) {
		var r Replica
		if n, _ := fmt.Sscanf(part, "snapshot-%d-%d", &r.Shard, &r.ID); n == 2 {
			return r // deeper path elements may match too
		}
	}
	return Replica{}
}

// check returns err if dragonboat can tolerate it, and otherwise fails the node.
func (f *files) check(name string, err error) error {
	if err == nil {
		return nil
	}
	for _, fine := range []error{fs.ErrNotExist, fs.ErrExist, fs.ErrClosed, io.EOF} {
		if errors.Is(err, fine) {
			return err
		}
	}
	if f.returned(name) {
		f.lastReturned.Store(new(err))
		return err
	}
	f.fail(fmt.Errorf("raft library's file %s: %w", name, err))
	return err
}

// opened calls open and waits for a free file descriptor, as storage.Opened does. It does not wait
// while a replica is started or erased, because dragonboat then holds a lock that every group here
// needs, and the caller will retry.
func opened[F any](f *files, name string, open func() (F, error)) (F, error) {
	if f.returned(name) {
		return open()
	}
	return storage.Opened(open)
}

func (f *files) file(name string, file raftvfs.File, err error) (raftvfs.File, error) {
	if err := f.check(name, err); err != nil {
		return nil, err
	}
	return &checked{file, name, f}, nil
}

func (f *files) Create(name string) (raftvfs.File, error) {
	defer f.uses.Begin().End()
	create := func() (raftvfs.File, error) { return f.FS.Create(name) }
	file, err := opened(f, name, func() (raftvfs.File, error) { return f.inDir(filepath.Dir(name), create) })
	return f.file(name, file, err)
}

func (f *files) Open(name string, o ...raftvfs.OpenOption) (raftvfs.File, error) {
	defer f.uses.Begin().End()
	if isSnapshotFile(name) { // Only workers read these files.
		if _, err := storage.Opened(func() (bool, error) { return checkSnapshotFile(f.FS, name) }); err != nil {
			f.fail(fmt.Errorf("read a received snapshot: %w", f.mustExist(name, err)))
		}
	}
	file, err := opened(f, name, func() (raftvfs.File, error) { return f.FS.Open(name, o...) })
	return f.file(name, file, err)
}

func (f *files) OpenDir(name string) (raftvfs.File, error) {
	defer f.uses.Begin().End()
	open := func() (raftvfs.File, error) { return f.FS.OpenDir(name) }
	file, err := opened(f, name, func() (raftvfs.File, error) { return f.inDir(name, open) })
	return f.file(name, file, err)
}

func (f *files) OpenForAppend(name string) (raftvfs.File, error) {
	defer f.uses.Begin().End()
	file, err := opened(f, name, func() (raftvfs.File, error) { return f.FS.OpenForAppend(name) })
	return f.file(name, file, err)
}

func (f *files) Remove(name string) error {
	defer f.uses.Begin().End()
	return f.check(name, f.FS.Remove(name))
}

func (f *files) RemoveAll(name string) error {
	defer f.uses.Begin().End()
	_, err := opened(f, name, func() (struct{}, error) { return struct{}{}, f.FS.RemoveAll(name) }) // it opens directories
	return f.check(name, err)
}

func (f *files) Rename(from, to string) error {
	defer f.uses.Begin().End()
	return f.check(to, f.mustExist(from, f.FS.Rename(from, to)))
}

func (f *files) MkdirAll(name string, perm os.FileMode) error {
	defer f.uses.Begin().End()
	return f.check(name, f.FS.MkdirAll(name, perm&0o700)) // Snapshots contain all values.
}

func (f *files) List(name string) ([]string, error) {
	defer f.uses.Begin().End()
	names, err := opened(f, name, func() ([]string, error) { return f.FS.List(name) })
	return names, f.check(name, err)
}

func (f *files) Stat(name string) (os.FileInfo, error) {
	defer f.uses.Begin().End()
	info, err := f.FS.Stat(name)
	if isSnapshotFile(name) {
		err = f.mustExist(name, err)
	}
	return info, f.check(name, err)
}

// checked is an open file whose errors go through files.check.
type checked struct {
	raftvfs.File
	name string
	f    *files
}

func (c *checked) Read(b []byte) (int, error) {
	defer c.f.uses.Begin().End()
	n, err := c.File.Read(b)
	return n, c.f.check(c.name, err)
}

func (c *checked) ReadAt(b []byte, off int64) (int, error) {
	defer c.f.uses.Begin().End()
	n, err := c.File.ReadAt(b, off)
	return n, c.f.check(c.name, err)
}

func (c *checked) Write(b []byte) (int, error) {
	defer c.f.uses.Begin().End()
	n, err := c.File.Write(b)
	return n, c.f.check(c.name, err)
}

func (c *checked) WriteAt(b []byte, off int64) (int, error) {
	defer c.f.uses.Begin().End()
	n, err := c.File.WriteAt(b, off)
	return n, c.f.check(c.name, err)
}

func (c *checked) Sync() error {
	defer c.f.uses.Begin().End()
	return c.f.check(c.name, c.File.Sync())
}

func (c *checked) Close() error {
	defer c.f.uses.Begin().End()
	return c.f.check(c.name, c.File.Close())
}
