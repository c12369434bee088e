package storage

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
)

// notedFile records what is written to it, and its content at the last sync or Close.
type notedFile struct {
	vfs.File
	data, kept []byte
	writes     int
	fails      error // the next write alone
}

func (f *notedFile) Write(b []byte) (int, error) {
	if err := f.fails; err != nil {
		f.fails = nil
		return 0, err
	}
	f.data, f.writes = append(f.data, b...), f.writes+1
	return len(b), nil
}

func (f *notedFile) Sync() error {
	f.kept = f.data
	return nil
}

func (f *notedFile) SyncData() error            { return f.Sync() }
func (f *notedFile) SyncTo(int64) (bool, error) { return true, f.Sync() }
func (f *notedFile) Close() error               { return f.Sync() }

// Small writes are buffered, and reach the file in order before any kind of sync and before Close.
// A failed write fails that call, the store and all later calls.
func TestTableFile(t *testing.T) {
	for name, finish := range map[string]func(vfs.File) error{
		"Sync": vfs.File.Sync, "SyncData": vfs.File.SyncData, "Close": vfs.File.Close,
		"SyncTo": func(f vfs.File) error {
			_, err := f.SyncTo(1)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			below := &notedFile{}
			f := newTableFile(below, NewGuard(hclog.NewNullLogger(), nil))
			var want []byte
			for i := range 100 {
				b := bytes.Repeat([]byte{byte(i)}, 4096)
				if i == 50 {
					b = make([]byte, 2*tableBuffer)
				}
				want = append(want, b...)
				if n, err := f.Write(b); n != len(b) || err != nil {
					t.Fatalf("write %d: got %d, %v, want %d", i, n, err, len(b))
				}
			}
			if err := finish(f); err != nil || !bytes.Equal(below.kept, want) || below.writes != 5 {
				t.Errorf("got %v and %d bytes by %d writes, want the %d that were written, by 5", err, len(below.kept), below.writes, len(want))
			}

			f = newTableFile(&notedFile{fails: syscall.ENOSPC}, f.guard)
			f.Write([]byte("lost"))
			first := finish(f)
			_, later := f.Write([]byte("behind a hole"))
			for i, err := range []error{first, f.guard.Err(), later, finish(f)} {
				if !errors.Is(err, syscall.ENOSPC) {
					t.Errorf("error %d on a full disk: got %v, want %v", i, err, syscall.ENOSPC)
				}
			}
		})
	}
}
