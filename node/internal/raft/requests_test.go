package raft

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A read that was never sent is distinguished from one that timed out, because waiting longer helps
// only in the second case.
func TestHost_Read_Fails(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		const delay = 150 * time.Millisecond
		hosts := startGroup(t, memnet.New(memnet.Options{Delay: delay}), 2, func(uint64) vfs.FS { return vfs.NewMem() })
		time.Sleep(delay) // the replica has started, but no election has finished
		if err := hosts[1].Read(t.Context(), 1, delay); !errors.Is(err, ErrNotAppended) {
			t.Errorf("without a leader: got %v, want ErrNotAppended", err)
		}
		follower := hosts[3-(&five{t: t, hosts: hosts}).leader()]
		time.Sleep(time.Second) // the leader's first entry is committed everywhere
		if err := follower.Read(t.Context(), 1, delay); !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("in less than a round trip: got %v, want ErrOutcomeUnknown", err)
		}
		if err := follower.Read(t.Context(), 1, 10*delay); err != nil {
			t.Errorf("with time enough: %v", err)
		}
	})
}
