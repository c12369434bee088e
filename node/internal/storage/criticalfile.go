package storage

import (
	"errors"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A criticalFile is a write-ahead log, a manifest, a marker or their directory. Its errors fail the
// store and are hidden from Pebble. After a failure, its writes and syncs do nothing and report
// success.
type criticalFile struct {
	vfs.File
	guard   *Guard
	size    int64 // allocated size; math.MaxInt64 turns extend off
	written extent
	entry   journalEntry
}

// extendBy is how far a log file is extended beyond its written data.
const extendBy = 256 << 10

var zeros [extendBy]byte

// extend appends zeros once the written data has reached the end of the file. A sync that changes
// the file's size or blocks must also commit the file system's journal, which about doubles its
// time. Pebble takes zeros for the end of the log, as it does the old content of a recycled file.
func (f *criticalFile) extend() {
	at := int64(f.written.length)
	if at <= f.size {
		return
	}
	f.size = at + extendBy
	if _, err := f.File.WriteAt(zeros[:], at); err != nil {
		f.size = math.MaxInt64 // a full or broken disk will fail the log's own writes
	}
}

// do runs call unless the store has failed. An error of call fails the store.
func (f *criticalFile) do(sync bool, call func() error) {
	if f.guard.Err() != nil {
		return
	}
	if err := f.guard.timing.step(sync, call); err != nil {
		f.guard.failDisk(err)
	}
}

// Write appends b. It always reports success.
func (f *criticalFile) Write(b []byte) (int, error) {
	f.do(false, func() error {
		f.written.grow(b) // first, because a vfs.File may modify b
		_, err := f.File.Write(b)
		if err == nil {
			f.extend()
		}
		return err
	})
	return len(b), nil
}

// Preallocate reserves space. An error does not fail the store: some file systems lack the feature,
// and a full disk will fail the log's own writes.
func (f *criticalFile) Preallocate(offset, length int64) error {
	if f.guard.Err() != nil {
		return nil
	}
	return f.guard.timing.step(false, func() error { return f.File.Preallocate(offset, length) })
}

// Sync syncs the file. It always reports success.
func (f *criticalFile) Sync() error {
	f.sync(f.File.Sync)
	return nil
}

// SyncData syncs the file's data. It always reports success.
func (f *criticalFile) SyncData() error {
	f.sync(f.File.SyncData)
	return nil
}

// sync runs call, which makes all written data durable. It updates the journal before any write is
// acknowledged.
func (f *criticalFile) sync(call func() error) {
	f.do(true, func() error {
		if err := call(); err != nil {
			return err
		}
		return f.entry.synced(f.written)
	})
}

// SyncTo syncs a prefix of the file. It always reports success.
func (f *criticalFile) SyncTo(length int64) (full bool, err error) {
	full = true
	f.do(true, func() error {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, nil
}

// Close closes the file.
func (f *criticalFile) Close() error {
	if err := errors.Join(f.File.Close(), f.entry.close()); err != nil && f.guard.Err() == nil {
		f.guard.failDisk(err)
	}
	return nil
}
