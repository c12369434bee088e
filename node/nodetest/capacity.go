package nodetest

import (
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SetCapacity limits the disk to a number of bytes; zero removes the limit. The disk then reports
// its real free space, so the node notices when it is nearly full, and a write that does not fit
// fails with ENOSPC. Deleted files free their space. A node starts to refuse records when less than
// a twentieth of its disk is free.
func (d *Disk) SetCapacity(bytes uint64) { d.faults(func(f *faults) { f.capacity = bytes }) }

// Used returns the size in bytes of the files that count towards the capacity: the state, the Raft
// log and the node's own files.
func (d *Disk) Used() uint64 {
	d.mu.Lock()
	fs := d.state
	d.mu.Unlock()
	return sizeOf(fs, dir)
}

// sizeOf returns the size of a file, or of all files under a directory. Files that are deleted
// meanwhile count as empty.
func sizeOf(fs vfs.FS, path string) (size uint64) {
	info, err := fs.Stat(path)
	if err != nil {
		return 0
	}
	if !info.IsDir() {
		return uint64(info.Size())
	}
	names, _ := fs.List(path)
	for _, name := range names {
		size += sizeOf(fs, fs.PathJoin(path, name))
	}
	return size
}

// usage returns the space that the disk reports.
func (f *faults) usage(fs vfs.FS) vfs.DiskUsage {
	f.mu.Lock()
	capacity, low := f.capacity, f.low || f.full != nil
	f.mu.Unlock()
	u := vfs.DiskUsage{TotalBytes: 64 << 30, AvailBytes: 32 << 30}
	if capacity > 0 {
		u = vfs.DiskUsage{TotalBytes: capacity, AvailBytes: capacity - min(capacity, sizeOf(fs, dir))}
	}
	if low {
		u.AvailBytes = min(u.AvailBytes, 1<<20, u.TotalBytes/100)
	}
	u.UsedBytes = u.TotalBytes - u.AvailBytes
	return u
}

// admit is called before a write that ends at the given offset of the file.
func (s *stateFile) admit(end int64) error {
	if err := s.f.write(); err != nil {
		return err
	}
	s.f.mu.Lock()
	capacity := s.f.capacity
	s.f.mu.Unlock()
	if capacity == 0 {
		return nil
	}
	info, err := s.Stat()
	if err != nil {
		return err
	}
	if growth := end - info.Size(); growth > 0 && sizeOf(s.fs, dir)+uint64(growth) > capacity {
		return s.f.met(fmt.Errorf("write: %w", syscall.ENOSPC))
	}
	return nil
}
