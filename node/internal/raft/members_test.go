package raft

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
	"github.com/oarlock/oarlock/node/internal/storage"
)

// A log error is returned to the caller. dragonboat would panic with it in the calling goroutine.
func TestHost_Found_LogFails(t *testing.T) {
	broken := errors.New("disk is broken")
	reads := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
		if strings.HasSuffix(op.Path, ".sst") && (op.Kind == errorfs.OpOpen || op.Kind == errorfs.OpFileReadAt) {
			return broken
		}
		return nil
	})}
	guard := storage.NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open("/db", &pebble.Options{FS: errorfs.Wrap(vfs.NewMem(), reads), Logger: guard})
	if err != nil {
		t.Fatal(err)
	}
	log := raftlog.New(raftlog.Config{DB: db, Guard: guard, Fail: func(err error) { t.Errorf("log failed: %v", err) }})
	if err := log.SaveBootstrapInfo(1, 2, raftpb.Bootstrap{Join: true}); err != nil {
		t.Fatal(err)
	}
	h := &Host{c: Config{Log: log}}
	if got, err := h.Found(); err != nil || len(got) != 1 || got[0] != (Replica{Shard: 1, ID: 2}) {
		t.Errorf("got %v, %v, want replica 2 of shard 1", got, err)
	}
	reads.On()
	if err := db.Flush(); err != nil { // moves the data from memory to a table
		t.Fatal(err)
	}
	if got, err := h.Found(); !errors.Is(err, broken) {
		t.Errorf("on a broken disk: got %v, %v, want the disk's error", got, err)
	}
	reads.Off()
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}
