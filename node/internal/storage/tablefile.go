package storage

import (
	"bufio"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is the size of a table's write buffer. Pebble writes 4 KiB at a time, and the file
// system's cost depends more on the number of writes than on their size.
const tableBuffer = 128 << 10

// A tableFile is a file whose write errors Pebble can handle, such as a table. Pebble writes it
// sequentially and reopens it for reading. Every error also fails the store.
type tableFile struct {
	vfs.File
	guard *Guard
	buf   *bufio.Writer
	err   error // the first error; later calls fail with it, or the file would have a hole
}

func newTableFile(file vfs.File, g *Guard) *tableFile {
	return &tableFile{File: file, guard: g, buf: bufio.NewWriterSize(file, tableBuffer)}
}

// Write buffers b. A later Write, a sync or Close may return the error of writing it.
func (f *tableFile) Write(b []byte) (n int, err error) {
	err = f.do(func() (err error) {
		n, err = f.buf.Write(b)
		return err
	})
	return n, err
}

// Sync flushes the buffer and syncs the file.
func (f *tableFile) Sync() error { return f.sync(f.File.Sync) }

// SyncData flushes the buffer and syncs the file's data.
func (f *tableFile) SyncData() error { return f.sync(f.File.SyncData) }

// SyncTo flushes the buffer and syncs a prefix of the file.
func (f *tableFile) SyncTo(length int64) (full bool, err error) {
	err = f.sync(func() (err error) {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, err
}

// Close flushes the buffer and closes the file.
func (f *tableFile) Close() error {
	return errors.Join(f.do(f.buf.Flush), f.File.Close())
}

func (f *tableFile) sync(call func() error) error {
	if err := f.do(f.buf.Flush); err != nil {
		return err
	}
	return f.do(call)
}

// do runs call unless the file has failed. An error of call fails the file and the store.
func (f *tableFile) do(call func() error) error {
	if f.err != nil {
		return f.err
	}
	defer f.guard.uses.Begin().End()
	f.err = call()
	if f.err != nil {
		f.guard.failDisk(f.err)
	}
	return f.err
}
