package raft

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/logbridge"
)

// A directory opens whatever number of step workers it had, and records the new number.
func TestHost_ChangesStepWorkers(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		disk, files := vfs.NewMem(), raftvfs.NewMem()
		wantRecorded := func(want uint64) {
			t.Helper()
			if s, err := readFlag(files, "/raft/"+flagFile); err != nil || s.StepWorkerCount != want {
				t.Errorf("got %d step workers and %v, want %d", s.StepWorkerCount, err, want)
			}
		}
		for start, next := range []uint64{4, 2, 1, 4} {
			h, stop := startAlone(t, disk, files, map[uint64]string{1: nodeOf(1)}, start > 0)
			h.LeadAlone(1)
			time.Sleep(time.Second)
			if err := h.Propose(t.Context(), 1, []byte("write"), time.Second); err != nil {
				t.Errorf("start %d: %v", start+1, err)
			}
			stop()
			wantRecorded(workersFor(runtime.GOMAXPROCS(0)).ExecShards)
			if err := recordStepWorkers(files, "/raft", next); err != nil {
				t.Fatal(err)
			}
			wantRecorded(next)
		}
	})
}
