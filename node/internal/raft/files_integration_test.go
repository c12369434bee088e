//go:build integration

package raft

import (
	"context"
	"errors"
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
