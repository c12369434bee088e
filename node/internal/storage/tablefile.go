package storage

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tablePiece is how many bytes of a table are gathered for one write. Pebble writes 4 KiB at a time, and the file system's work is mostly for each write, not each byte.
const tablePiece = 128 << 10

// tableFile is a file that the store can go on without, such as one with data. Pebble writes it from its beginning to its end, opens it again to read it, and makes
// another one after an error.
type tableFile struct {
	vfs.File
	p       *Guard
	pending []byte // not written yet
	err     error  // the first: all that follows fails with it, or the file would have a hole
}

// Write writes, at the latest before the next sync or Close, which may return its error.
func (f *tableFile) Write(b []byte) (int, error) {
	if len(f.pending)+len(b) > tablePiece {
		f.flush()
	}
	switch {
	case len(b) >= tablePiece:
		f.write(b)
	case f.pending == nil:
		f.pending = append(make([]byte, 0, tablePiece), b...)
	default:
		f.pending = append(f.pending, b...)
	}
	if f.err != nil {
		return 0, f.err
	}
	return len(b), nil
}

// Sync syncs.
func (f *tableFile) Sync() error { return f.sync(f.File.Sync) }

// SyncData syncs.
func (f *tableFile) SyncData() error { return f.sync(f.File.SyncData) }

// SyncTo syncs.
func (f *tableFile) SyncTo(length int64) (full bool, err error) {
	err = f.sync(func() (err error) {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, err
}

// Close closes the file.
func (f *tableFile) Close() error {
	f.flush()
	return errors.Join(f.err, f.File.Close())
}

func (f *tableFile) sync(call func() error) error {
	f.flush()
	f.do(call)
	return f.err
}

func (f *tableFile) flush() {
	if len(f.pending) > 0 {
		f.write(f.pending)
		f.pending = f.pending[:0]
	}
}

func (f *tableFile) write(b []byte) {
	f.do(func() error {
		_, err := f.File.Write(b)
		return err
	})
}

// do runs call unless the file has failed, and makes an error of it the store's failure.
func (f *tableFile) do(call func() error) {
	if f.err != nil {
		return
	}
	defer f.p.uses.Begin().End()
	if f.err = call(); f.err != nil {
		f.p.broke(f.err)
	}
}
