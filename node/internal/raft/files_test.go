package raft

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	sm "github.com/lni/dragonboat/v4/statemachine"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/transport/memnet"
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

// If the disk is full when dragonboat writes one of its own files, the host fails with that reason.
// The process survives and Close returns, although the host's resources are not freed.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestHost_FullDisk(t *testing.T) {
	guard := storage.NewGuard(hclog.NewNullLogger(), nil)
	// Stays open, because the host may still use it.
	db, err := pebble.Open("/db", &pebble.Options{FS: vfs.NewMem(), Logger: guard})
	if err != nil {
		t.Fatal(err)
	}
	failed := make(chan error, 16)
	id, disk := uuid.NewString(), &fullFS{FS: raftvfs.NewMem()}
	net, err := memnet.New(memnet.Options{}).Listen("127.0.0.1:7400")
	if err != nil {
		t.Fatal(err)
	}
	h, err := Open(Config{
		Dir: "/raft", FS: disk, Node: id, Cluster: "c", Format: 1, ElectionTimeout: 300 * time.Millisecond, SnapshotEntries: 5,
		Log:       raftlog.New(raftlog.Config{DB: db, Guard: guard, Fail: func(err error) { failed <- err }}),
		Transport: net,
		Resolve:   func(string) (string, bool) { return "127.0.0.1:7400", true },
		Machine:   func(uint64, uint64) sm.IOnDiskStateMachine { return counter{make(chan uint64, 1)} },
		Leader:    func(uint64) {},
		Logger:    hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Start(1, 1, map[uint64]string{1: id}, false); err != nil {
		t.Fatal(err)
	}
	awaitLeader(t, h)
	disk.full.Store(true)
	for done := false; !done; {
		select {
		case err := <-failed:
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("the host's failure: got %v, want ENOSPC", err)
			}
			done = true
		default:
			// After the host fails, only this timeout ends its proposals.
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			err := h.Propose(ctx, 1, []byte{1}, time.Second)
			cancel()
			if err != nil && len(failed) == 0 {
				t.Fatalf("propose: %v", err)
			}
		}
	}
	if err := h.Close(); !errors.Is(err, ErrLogLost) {
		t.Errorf("close: got %v, want ErrLogLost", err)
	}
	if err := net.Close(); err != nil {
		t.Error(err)
	}
	h.Wait()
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
