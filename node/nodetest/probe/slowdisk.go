package probe

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SlowDisk adds a delay to each sync of a file that the node has created, except for dragonboat's
// snapshot files. Zero ends the fault. It is safe for concurrent use.
func (n *Node) SlowDisk(delay time.Duration) { n.disk.delay.Store(int64(delay)) }

// A slowFS delays the syncs of the files that it creates.
type slowFS struct {
	vfs.FS
	delay atomic.Int64
}

func (s *slowFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return s.wrap(s.FS.Create(name, c))
}

func (s *slowFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return s.wrap(s.FS.ReuseForWrite(from, to, c))
}

func (s *slowFS) Unwrap() vfs.FS { return s.FS }

func (s *slowFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return slowFile{f, &s.delay}, nil
}

type slowFile struct {
	vfs.File
	delay *atomic.Int64
}

func (f slowFile) Sync() error {
	time.Sleep(time.Duration(f.delay.Load()))
	return f.File.Sync()
}

func (f slowFile) SyncData() error {
	time.Sleep(time.Duration(f.delay.Load()))
	return f.File.SyncData()
}
