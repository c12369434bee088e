package raft

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
)

// Start returns an error in the cases where dragonboat would panic: a replica whose log is missing,
// that is already running or that has no way to start its group, and an initial group with a
// duplicate node or a replica 0.
//
// See https://github.com/lni/dragonboat/issues/381.
func TestHost_Start(t *testing.T) {
	id, other := uuid.NewString(), uuid.NewString()
	h, _, end := openHost(t, t.TempDir(), id, false)
	defer end()
	for name, x := range map[string]struct {
		shard, replica uint64
		members        map[uint64]string
		known          bool
		want           error // nil means any error
	}{
		"LogIsGone":   {2, 1, map[uint64]string{1: id}, true, ErrDataMissing},
		"RunsAlready": {1, 1, map[uint64]string{1: id}, true, nil},
		"NoMembers":   {3, 1, nil, false, nil},
		"NodeTwice":   {4, 1, map[uint64]string{1: id, 2: id}, false, nil},
		"Replica0":    {5, 0, map[uint64]string{0: id, 1: other}, false, nil},
	} {
		err := h.Start(x.shard, x.replica, x.members, x.known)
		if err == nil || x.want != nil && !errors.Is(err, x.want) {
			t.Errorf("%s: got %v, want an error: %v", name, err, x.want)
		}
	}
	awaitLeader(t, h) // the first replica is healthy
}

// Calls of every kind race with Close, which several goroutines call. They return the documented
// errors and never panic. After Close, no call reaches dragonboat.
//
// See https://github.com/lni/dragonboat/issues/381.
func TestHost_Close(t *testing.T) {
	id := uuid.NewString()
	h, _, end := openHost(t, t.TempDir(), id, false)
	awaitLeader(t, h)
	var calls, closes sync.WaitGroup
	for range 8 {
		calls.Go(func() { // stops when the host is closed
			for {
				err := h.Propose(t.Context(), 1, []byte{1}, time.Second)
				if err != nil && !errors.Is(err, ErrNotAppended) && !errors.Is(err, ErrOutcomeUnknown) {
					t.Errorf("propose: got %v", err)
				}
				if err := h.Read(t.Context(), 1, time.Second); errors.Is(err, ErrClosed) {
					return
				}
				h.View(1)
				h.Leader(1)
			}
		})
	}
	for range 3 {
		closes.Go(func() { // stops when the host is closed
			if err := h.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
		})
	}
	closes.Wait()
	calls.Wait()
	end()
	for what, err := range map[string]error{
		"start":    h.Start(2, 1, map[uint64]string{1: id}, false),
		"propose":  h.Propose(t.Context(), 1, nil, time.Second),
		"read":     h.Read(t.Context(), 1, time.Second),
		"transfer": h.Transfer(1, 1),
	} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("%s after Close: got %v, want ErrClosed", what, err)
		}
	}
	if err := h.Stop(1); err != nil {
		t.Errorf("stop after Close: %v", err)
	}
}

// A late heartbeat to a replica that was stopped, or removed with its log, is not mistaken for a
// log rollback, which would fail the log. Neither is a heartbeat about an existing entry.
func TestHost_Lacks(t *testing.T) {
	id := uuid.NewString()
	h, _, end := openHost(t, t.TempDir(), id, false)
	defer end()
	awaitLeader(t, h)
	if h.lacks(1, 1, 1) {
		t.Error("entry 1 is said to be missing")
	}
	if err := h.Stop(1); err != nil {
		t.Fatal(err)
	}
	if !h.lacks(1, 1, 1<<40) {
		t.Error("an entry is not said to be missing")
	}
	if h.lacks(7, 1, 1) {
		t.Error("an entry of a replica that never was is said to be missing")
	}
}

// While Erase waits for a replica to be unloaded, any other caller's error from dragonboat's files
// fails the host. A dragonboat worker that received the error would crash the process.
func TestHost_Erase_Waits(t *testing.T) {
	h, _, end := openHost(t, t.TempDir(), uuid.NewString(), false)
	defer end()
	awaitLeader(t, h)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	erased := make(chan error, 1)
	go func() { erased <- h.Erase(ctx, 1, 1) }() // stops with ctx, because the replica is running
	for looks, free := 1, 0; ; looks++ {
		select {
		case err := <-erased:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("erase a replica that runs: got %v", err)
			}
			if free < looks/2 {
				t.Errorf("errors were for the caller in %d of %d looks, want hardly ever", looks-free, looks)
			}
			return
		case <-time.After(2 * time.Millisecond):
			if !h.files.returned("file") {
				free++
			}
		}
	}
}
