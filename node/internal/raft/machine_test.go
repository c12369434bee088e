package raft

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "github.com/lni/dragonboat/v4/raftpb"
	sm "github.com/lni/dragonboat/v4/statemachine"
)

// tallying is a state machine that counts its entries.
type tallying struct {
	inert
	entries atomic.Int64
}

func (m *tallying) Update(es []sm.Entry) ([]sm.Entry, error) {
	m.entries.Add(int64(len(es)))
	return es, nil
}

func (*tallying) PrepareSnapshot() (any, error) { return struct{}{}, nil }

func (*tallying) RecoverFromSnapshot(io.Reader, <-chan struct{}) error { return nil }

// A sole voter's entry is not applied before its sync. Every step of a snapshot applies it first.
func TestMachine_HeldEntries(t *testing.T) {
	for name, step := range map[string]func(*machine) error{
		"Sync":    (*machine).Sync,
		"Prepare": func(m *machine) error { _, err := m.PrepareSnapshot(); return err },
		"Recover": func(m *machine) error { return m.RecoverFromSnapshot(nil, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, inner := &slowDisk{MemFS: vfs.NewCrashableMem()}, &tallying{}
				log, closeLog := openLog(t, disk.mount(), "/log")
				defer closeLog()
				defer log.Close()
				m := newMachine(inner, Replica{1, 1}, log)
				defer m.Close()
				save := func(commit uint64, es ...pb.Entry) error {
					return log.SaveRaftState([]pb.Update{{ShardID: 1, ReplicaID: 1, State: pb.State{Term: 1, Vote: 1, Commit: commit}, EntriesToSave: es}}, 1)
				}
				elected := save(0)
				disk.slow(time.Second)
				defer disk.slow(0)
				appended := save(1, pb.Entry{Term: 1, Index: 1, Cmd: []byte("write")})
				_, err := m.Update([]sm.Entry{{Index: 1}})
				synctest.Wait()
				if err := errors.Join(elected, appended, err); err != nil || inner.entries.Load() != 0 {
					t.Errorf("before the sync: got %d entries and %v, want none", inner.entries.Load(), err)
				}
				if err := step(m); err != nil || inner.entries.Load() != 1 || m.durable() != 1 {
					t.Errorf("got the entry %d times, the durable index %d and %v, want it applied once and durable", inner.entries.Load(), m.durable(), err)
				}
			})
		})
	}
}

// A sole voter's read includes the entries that are durable, because a learner may have applied them.
func TestHost_ReadAwaitsDurableEntries(t *testing.T) {
	runSlowGroup(t, 1, func(t *testing.T, g slowGroup) {
		g.disks[1].slow(20 * time.Millisecond)
		var write sync.WaitGroup
		defer write.Wait()
		write.Go(func() { g.propose("pause") })
		began := time.Now()
		time.Sleep(25 * time.Millisecond)
		if err := g.hosts[1].Read(t.Context(), 1, time.Second); err != nil || time.Since(began) != 30*time.Millisecond {
			t.Errorf("the read ended after %v with %v, want it to end with the apply after 30ms", time.Since(began), err)
		}
	})
}
