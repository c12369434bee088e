package raft

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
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

// inMemory starts a single replica of shard 1 with its log and files in memory. failed receives the
// host's failure, and end closes the host's resources.
func inMemory(t *testing.T, disk raftvfs.FS, machine sm.IOnDiskStateMachine) (h *Host, failed <-chan error, end func() error) {
	t.Helper()
	guard := storage.NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open("/db", &pebble.Options{FS: vfs.NewMem(), Logger: guard})
	if err != nil {
		t.Fatal(err)
	}
	net, err := memnet.New(memnet.Options{}).Listen("127.0.0.1:7400")
	if err != nil {
		t.Fatal(err)
	}
	// Later writes to the log report the failure again.
	id, failure := uuid.NewString(), make(chan error, 16)
	h, err = Open(Config{
		Dir: "/raft", FS: disk, Node: id, Cluster: "c", Format: 1, ElectionTimeout: 300 * time.Millisecond,
		Log:       raftlog.New(raftlog.Config{DB: db, Guard: guard, Fail: func(err error) { failure <- err }}),
		Transport: net,
		Resolve:   func(string) (string, bool) { return "127.0.0.1:7400", true },
		Machine:   func(uint64, uint64) sm.IOnDiskStateMachine { return machine },
		Leader:    func(uint64) {},
		Logger:    hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Start(1, 1, map[uint64]string{1: id}, false); err != nil {
		t.Fatal(err)
	}
	h.LeadAlone(1)
	awaitLeader(t, h)
	return h, failure, func() error {
		h.Wait()
		return errors.Join(net.Close(), guard.Close(db.Close))
	}
}

// A full disk while a snapshot is received ends one of this module's goroutines, and none of
// dragonboat's workers. Close then releases everything, so the database can be closed and the
// directory reopened.
func TestHost_Close_FullWhileReceiving(t *testing.T) {
	disk := &fullFS{FS: raftvfs.NewMem()}
	h, failed, end := inMemory(t, disk, counter{make(chan uint64, 1)})
	disk.full.Store(true)
	// Like a chunk receiver; stops at the error.
	go func() { _, _ = h.files.Create("/raft/snapshot-1-1/x.receiving") }()
	if err := <-failed; !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the host's failure: got %v, want ENOSPC", err)
	}
	if err := h.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
	if err := end(); err != nil {
		t.Error(err)
	}
}

// hanging is a state machine whose disk hangs from some point on.
type hanging struct {
	counter
	hangs atomic.Bool
	begun chan struct{} // receives a value for each Sync that blocks
	free  chan struct{}
}

func (h *hanging) Sync() error {
	if h.hangs.Load() {
		h.begun <- struct{}{}
		<-h.free
	}
	return nil
}

// Members returns when its ctx ends, even if the state machine that dragonboat queries is blocked
// on the disk.
func TestHost_Members_DiskHangs(t *testing.T) {
	m := &hanging{counter: counter{make(chan uint64, 1)}, begun: make(chan struct{}, 9), free: make(chan struct{})}
	h, _, end := inMemory(t, raftvfs.NewMem(), m)
	if err := h.Propose(t.Context(), 1, []byte("x"), time.Second); err != nil {
		t.Fatal(err)
	}
	m.hangs.Store(true)
	go func() { _ = h.Cut(t.Context(), 1, 0) }() // stops when the disk goes on
	<-m.begun
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	began := time.Now()
	if _, err := h.Members(ctx, 1, time.Second); err == nil || time.Since(began) > 5*time.Second {
		t.Errorf("got %v after %v, want an error soon after ctx ended", err, time.Since(began))
	}
	close(m.free)
	if err := errors.Join(h.Close(), end()); err != nil {
		t.Error(err)
	}
}
