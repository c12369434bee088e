package raft

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// fullFS has no room for snapshots.
type fullFS struct {
	raftvfs.FS
	full atomic.Bool
}

func (f *fullFS) Create(name string) (raftvfs.File, error) {
	if f.full.Load() && strings.Contains(name, "snapshot") {
		return nil, syscall.ENOSPC
	}
	return f.FS.Create(name)
}

// While a replica is starting, errors from its files and from shared files go to the caller that
// starts it. Errors from another replica's files fail the host as usual.
func TestFiles_Check(t *testing.T) {
	var failed []error
	f := &files{fail: func(err error) { failed = append(failed, err) }}
	check := func(name string, fails bool) {
		t.Helper()
		failed = nil
		if err := f.check(name, syscall.EIO); !errors.Is(err, syscall.EIO) || len(failed) > 0 != fails {
			t.Errorf("%s: got %v, failures %v, want one: %v", name, err, failed, fails)
		}
	}
	const own, other, shared = "/raft/host/1/snapshot-part-1/snapshot-1-2/snapshot-0000000000000010-2.generating", "/raft/host/1/snapshot-part-1/snapshot-1-20", "/raft/host/1/snapshot-part-1"
	check(own, true)
	left := f.entered(Replica{Shard: 1, ID: 2})
	check(own, false)
	check(shared, false)
	check(other, true)
	all := f.entered(Replica{})
	check(other, false)
	left()
	all()
	check(shared, true)
}

// busyFS temporarily has no free file descriptors.
type busyFS struct {
	raftvfs.FS
	until time.Time
}

func (f busyFS) Create(name string) (raftvfs.File, error) {
	if time.Now().Before(f.until) {
		return nil, syscall.EMFILE
	}
	return f.FS.Create(name)
}

// dragonboat's workers wait for a free file descriptor. A caller that starts or erases a replica
// gets the error immediately, because dragonboat then holds a lock that stalls all groups of the
// node.
func TestFiles_NoDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		f := &files{FS: busyFS{raftvfs.NewMem(), began.Add(3 * time.Second)}, fail: func(err error) { t.Errorf("the node fails: %v", err) }, uses: new(storage.Uses)}
		left := f.entered(Replica{1, 2})
		if _, err := f.Create("/snapshot-1-2/x"); !errors.Is(err, syscall.EMFILE) || time.Since(began) > 0 {
			t.Errorf("while the replica is started: got %v after %v, want EMFILE at once", err, time.Since(began))
		}
		left()
		if _, err := f.Create("/x"); err != nil || time.Since(began) < 3*time.Second {
			t.Errorf("a worker: got %v after %v, want the file after 3s", err, time.Since(began))
		}
	})
}
