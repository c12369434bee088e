package raft

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
)

// The next start removes the leftover files of a removed replica, such as a partial snapshot, and
// keeps those of other replicas. This holds even if the process died while erasing the data.
func TestHost_Erase_LeavesNothing(t *testing.T) {
	t.Run("Whole", func(t *testing.T) {
		leavesNothing(t, func(h *Host) error { return h.Erase(t.Context(), 2, FirstJoined) })
	})
	t.Run("LogOnly", func(t *testing.T) {
		leavesNothing(t, func(h *Host) error { return h.c.Log.RemoveNodeData(2, FirstJoined) })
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
