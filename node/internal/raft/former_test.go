package raft

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

// The next start removes the leftover files of a removed replica, such as a partial snapshot, and
// keeps those of other replicas. This holds even if the process died while erasing the data.
func TestHost_Erase_LeavesNothing(t *testing.T) {
	t.Run("Whole", func(t *testing.T) {
		leavesNothing(t, func(h *Host) error { return h.Erase(t.Context(), 2, FirstJoined) })
	})
	t.Run("LogOnly", func(t *testing.T) {
		leavesNothing(t, func(h *Host) error {
			if err := h.AwaitStopped(t.Context(), Replica{2, FirstJoined}); err != nil {
				return err
			}
			return h.c.Log.RemoveNodeData(2, FirstJoined)
		})
	})
}

func leavesNothing(t *testing.T, erase func(h *Host) error) {
	t.Helper()
	dir, id := t.TempDir(), uuid.NewString()
	snapshots := func() []string {
		t.Helper()
		found, err := filepath.Glob(filepath.Join(dir, "*", "*", "*", "snapshot-*-*"))
		if err != nil || len(found) == 0 {
			t.Fatalf("got %q, %v, want the replicas' directories", found, err)
		}
		return found
	}
	h, _, end := openHost(t, dir, id, false)
	if err := h.Start(2, FirstJoined, nil, false); err != nil {
		t.Fatal(err)
	}
	all := snapshots()
	leaves := slices.IndexFunc(all, func(s string) bool { return strings.Contains(s, "snapshot-2-") })
	if leaves < 0 {
		t.Fatalf("got %q, want one of shard 2", all)
	}
	half := filepath.Join(all[leaves], "snapshot-0000000000000007-1.receiving")
	if err := errors.Join(os.Mkdir(half, 0o700), os.WriteFile(filepath.Join(half, "x"), []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(h.Stop(2), erase(h)); err != nil {
		t.Fatal(err)
	}
	end()
	h, _, end = openHost(t, dir, id, true)
	awaitLeader(t, h)
	if got := snapshots(); len(got) != 1 || !strings.HasSuffix(got[0], "snapshot-1-1") {
		t.Errorf("after the next start: got %q, want what replica 1 of shard 1 has", got)
	}
	end()
}

// An erased replica leaves no file even before the next start, and still cannot be started again.
func TestHost_Erase_RemovesDirectory(t *testing.T) {
	dir := t.TempDir()
	h, _, end := openHost(t, dir, uuid.NewString(), false)
	defer end()
	const shard = snapshotParts + 2
	if err := errors.Join(h.Start(shard, FirstJoined, nil, false), h.Stop(shard), h.Erase(t.Context(), shard, FirstJoined)); err != nil {
		t.Fatal(err)
	}
	if got, err := filepath.Glob(filepath.Join(dir, "*", "*", partPrefix+"*")); err != nil || len(got) != 1 {
		t.Errorf("got %q, %v, want only the directory of shard 1", got, err)
	}
	if err := h.Start(shard, FirstJoined, nil, false); !errors.Is(err, ErrErased) {
		t.Errorf("start the erased replica: got %v, want %v", err, ErrErased)
	}
}

// Dragonboat may close a replica's machine before all of its workers have unloaded the replica.
func TestHost_Erase_WaitsUntilUnloaded(t *testing.T) {
	h, _, end := openHost(t, t.TempDir(), uuid.NewString(), false)
	defer end()
	h.replicas[1].machine.closed.Fire()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := h.Erase(ctx, 1, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("erase a loaded replica: got %v, want %v", err, context.DeadlineExceeded)
	}
	if err := h.Stop(1); err != nil {
		t.Fatal(err)
	}
	if err := h.Erase(t.Context(), 1, 1); err != nil {
		t.Errorf("erase a replica that is being unloaded: %v", err)
	}
	if found, err := h.Found(); err != nil || len(found) != 0 {
		t.Errorf("got the logs %v, %v, want none", found, err)
	}
}

// A late worker of dragonboat may list a replica even after Erase.
func TestHost_Start_ErasedButLoaded(t *testing.T) {
	h, _, end := openHost(t, t.TempDir(), uuid.NewString(), false)
	defer end()
	h.erased.Store(Replica{1, 1}, nil)
	if err := h.Start(1, 1, nil, false); !errors.Is(err, ErrErased) {
		t.Errorf("got %v, want %v", err, ErrErased)
	}
}

// A new snapshot removes the older snapshots that dragonboat has kept, but none that is being received.
func TestHost_Cut_RemovesOlderSnapshots(t *testing.T) {
	h, _, end := openHost(t, t.TempDir(), uuid.NewString(), false)
	defer end()
	awaitLeader(t, h)
	older := filepath.Join(h.dirOf(Replica{1, 1}), "snapshot-0000000000000001")
	arriving := older + "-2.receiving"
	err := errors.Join(os.Mkdir(older, 0o700), os.Mkdir(arriving, 0o700), h.Propose(t.Context(), 1, []byte("x"), time.Minute), h.Cut(t.Context(), 1, keepAll))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := filepath.Glob(filepath.Join(filepath.Dir(older), "*")); err != nil || len(got) != 2 || got[0] != arriving {
		t.Errorf("got %q, %v, want the arriving and the new snapshot", got, err)
	}
}
