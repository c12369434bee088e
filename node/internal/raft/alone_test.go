package raft

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	sm "github.com/lni/dragonboat/v4/statemachine"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/transport/memnet"
)

// startAlone starts replica 1 of shard 1 with no reachable peers. Its election timeout is a minute.
func startAlone(t *testing.T, disk vfs.FS, files raftvfs.FS, members map[uint64]string, known bool) (h *Host, stop func()) {
	t.Helper()
	tr, err := memnet.New(memnet.Options{}).Listen("127.0.0.1:7400")
	if err != nil {
		t.Fatal(err)
	}
	log, closeLog := openLog(t, disk, "/log")
	h, err = Open(Config{
		Dir: "/raft", FS: files, Node: nodeOf(1), Cluster: nodeOf(9), Format: 1, ElectionTimeout: time.Minute,
		Log: log, Transport: tr,
		Resolve: func(string) (string, bool) { return "", false },
		Machine: func(uint64, uint64) sm.IOnDiskStateMachine { return inert{} },
		Leader:  func(uint64) {},
		Logger:  hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Start(1, 1, members, known); err != nil {
		t.Fatal(err)
	}
	return h, func() {
		if err := errors.Join(h.Close(), tr.Close()); err != nil {
			t.Error(err)
		}
		h.Wait()
		closeLog()
	}
}

// The only voter of a group becomes leader without waiting for an election timeout, even after a
// restart. One of two voters waits, because it might campaign against an existing leader.
func TestHost_LeadAlone(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	for name, c := range map[string]struct {
		members map[uint64]string
		want    uint64 // the expected leader
	}{
		"One": {map[uint64]string{1: nodeOf(1)}, 1},
		"Two": {map[uint64]string{1: nodeOf(1), 2: nodeOf(2)}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, files := vfs.NewMem(), raftvfs.NewMem()
				for start := range 3 {
					h, stop := startAlone(t, disk, files, c.members, start > 0)
					h.LeadAlone(1)
					time.Sleep(time.Second)
					if got, _ := h.Leader(1); got != c.want {
						t.Errorf("start %d: a second later replica %d leads, want %d", start+1, got, c.want)
					}
					stop()
				}
			})
		})
	}
}
