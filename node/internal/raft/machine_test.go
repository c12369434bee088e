package raft

import (
	"context"
	"errors"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "github.com/lni/dragonboat/v4/raftpb"
	sm "github.com/lni/dragonboat/v4/statemachine"

	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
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
				m := newMachine(inner, Replica{1, 1}, log, new(atomic.Int32))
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

// A machine that cannot restore a snapshot holds dragonboat's worker until the replicas have stopped.
func TestMachine_RecoverAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := raftlog.New(raftlog.Config{Guard: failedGuard{}, Fail: func(error) {}})
		m := newMachine(&tallying{}, Replica{1, 1}, log, new(atomic.Int32))
		defer m.Close()
		m.hold(newHeldUpdate([]sm.Entry{{Index: 1}}, 1))
		result := make(chan error, 1)
		go func() { result <- m.RecoverFromSnapshot(nil, nil) }()
		synctest.Wait()
		if len(result) > 0 {
			t.Error("the worker continued without the snapshot")
		}
		log.Release()
		if err := <-result; !errors.Is(err, sm.ErrSnapshotStopped) {
			t.Errorf("got %v, want ErrSnapshotStopped", err)
		}
	})
}

// failedGuard guards a database that has failed.
type failedGuard struct{ raftlog.Guard }

func (failedGuard) Do(func() error) error { return errors.New("the disk has failed") }

// A sync does not release a sole voter's entries that were written after the sync began.
func TestHost_SyncAppliesOnlyItsEntries(t *testing.T) {
	runSlowGroup(t, 1, func(t *testing.T, g slowGroup) {
		const slow = 20 * time.Millisecond
		g.disks[1].slow(slow)
		var writes sync.WaitGroup
		defer writes.Wait()
		writes.Go(func() { g.propose("earlier") })
		time.Sleep(slow / 2)
		writes.Go(func() { g.propose("later") })
		time.Sleep(slow)
		if held := g.hosts[1].replicas[1].machine.heldUpTo(math.MaxUint64); len(held) != 1 {
			t.Errorf("got %d held updates between the syncs, want the later write", len(held))
		}
	})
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

// Requests wait for an entry that the apply worker has left behind, but not beyond their timeout.
func TestHost_LongApply(t *testing.T) {
	for name, request := range map[string]func(context.Context, *Host, time.Duration) error{
		"Read": func(ctx context.Context, h *Host, d time.Duration) error { return h.Read(ctx, 1, d) },
		"Propose": func(ctx context.Context, h *Host, d time.Duration) error {
			return h.Propose(ctx, 1, []byte("write"), d)
		},
		"Members": func(ctx context.Context, h *Host, d time.Duration) error {
			_, err := h.Members(ctx, 1, d)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSlowGroup(t, 3, func(t *testing.T, g slowGroup) {
				var write sync.WaitGroup
				defer write.Wait()
				write.Go(func() { g.propose("long pause") })
				time.Sleep(longPause / 10)
				for replica, h := range g.hosts {
					if err := request(t.Context(), h, longPause/10); err == nil {
						t.Errorf("replica %d: the request succeeded, want a timeout during the apply", replica)
					}
				}
				if err := request(t.Context(), g.hosts[g.lead], longPause); err != nil {
					t.Errorf("got %v, want success after the apply", err)
				}
			})
		})
	}
}

// An apply worker leaves only a few long applies behind, and only a small backlog.
func TestMachine_Update_Limits(t *testing.T) {
	for name, c := range map[string]struct {
		others int32
		bytes  int
		want   time.Duration
	}{
		"Within":  {maxApplies - 1, maxHeldBytes / 2, maxApplyWait},
		"Applies": {maxApplies, 0, longPause},
		"Bytes":   {0, maxHeldBytes, longPause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, closeLog := openLog(t, vfs.NewMem(), "/log")
				defer closeLog()
				defer log.Close()
				var applies atomic.Int32
				applies.Store(c.others)
				m := newMachine(pausing{}, Replica{1, 1}, log, &applies)
				defer m.Close()
				began := time.Now()
				_, first := m.Update([]sm.Entry{{Index: 1, Cmd: []byte("long pause")}})
				_, second := m.Update([]sm.Entry{{Index: 2, Cmd: make([]byte, c.bytes)}})
				if err := errors.Join(first, second); err != nil || time.Since(began) != c.want {
					t.Errorf("the worker waited for %v and got %v, want %v", time.Since(began), err, c.want)
				}
			})
		})
	}
}

// The data of a stopped replica stays until its last apply has ended.
func TestHost_Erase_AwaitsApply(t *testing.T) {
	runSlowGroup(t, 3, func(t *testing.T, g slowGroup) {
		var write sync.WaitGroup
		defer write.Wait()
		write.Go(func() { g.propose("long pause") })
		began, follower := time.Now(), g.lead%3+1
		time.Sleep(longPause / 10)
		if err := g.hosts[follower].Stop(1); err != nil {
			t.Fatal(err)
		}
		if err := g.hosts[follower].Erase(t.Context(), 1, follower); err != nil || time.Since(began) < longPause {
			t.Errorf("got %v after %v, want success after the apply of %v", err, time.Since(began), longPause)
		}
	})
}
