package raft

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
	sm "github.com/lni/dragonboat/v4/statemachine"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/transport/memnet"
)

// startGroup starts a group of voters, numbered from 1, with their logs on the given disks.
func startGroup(t *testing.T, n *memnet.Network, voters uint64, disk func(replica uint64) vfs.FS) map[uint64]*Host {
	t.Helper()
	hosts, members := map[uint64]*Host{}, map[uint64]string{}
	for r := range voters {
		members[r+1] = nodeOf(r + 1)
	}
	for r, id := range members {
		tr, err := n.Listen(id + ":1")
		if err != nil {
			t.Fatal(err)
		}
		log, closeLog := openLog(t, disk(r), "/log")
		h, err := Open(Config{
			Dir: "/raft", FS: raftvfs.NewMem(), Node: id, Cluster: nodeOf(9), Format: 1, ElectionTimeout: time.Second,
			Log: log, Transport: tr,
			Resolve: func(node string) (string, bool) { return node + ":1", true },
			Machine: func(uint64, uint64) sm.IOnDiskStateMachine { return pausing{} },
			Leader:  func(uint64) {},
			Logger:  hclog.NewNullLogger(),
		})
		if err != nil {
			t.Fatal(err)
		}
		hosts[r] = h
		t.Cleanup(func() {
			if err := errors.Join(h.Close(), tr.Close()); err != nil {
				t.Error(err)
			}
			h.Wait()
			closeLog()
		})
		if err := h.Start(1, r, members, false); err != nil {
			t.Fatal(err)
		}
	}
	return hosts
}

// A removed voter keeps running until the leader has saved the removal. If the leader loses power
// before that, it needs that vote once more.
func TestHost_Change_RemovedWhenSaved(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		const delay = 50 * time.Millisecond
		var hangs atomic.Uint64 // the replica whose disk hangs
		goesOn := make(chan struct{})
		hosts := startGroup(t, memnet.New(memnet.Options{Delay: delay}), 2, func(r uint64) vfs.FS {
			return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if hangs.Load() == r && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileSyncTo) {
					<-goesOn
				}
				return nil
			}))
		})
		f := &five{t: t, hosts: hosts}
		leader := f.leader()
		removed := 3 - leader
		time.Sleep(time.Second) // the leader's first entry is committed everywhere
		change, done := f.change(leader), make(chan error, 1)
		go func() { // stops when the removal is applied
			done <- hosts[leader].Change(t.Context(), 1, change, owner.Step{Kind: owner.Remove, Replica: removed}, 10*time.Second)
		}()
		time.Sleep(delay * 3 / 2) // the removal is on both disks, but the leader does not know yet
		hangs.Store(leader)
		time.Sleep(10 * delay)
		if _, _, _, err := hosts[removed].nh.GetLeaderID(1); err != nil {
			t.Errorf("the removed voter, before the leader has saved that: %v", err)
		}
		close(goesOn)
		if err := <-done; err != nil {
			t.Errorf("remove a voter: %v", err)
		}
		if m, err := hosts[leader].Members(t.Context(), 1, time.Second); err != nil || len(m.Voters) != 1 {
			t.Errorf("got the voters %v and %v, want the leader alone", m.Voters, err)
		}
	})
}

// A replica with a rejected removal and a later membership change becomes leader again after
// restarts. If both changes were above its commit index, dragonboat would crash the process.
func TestHost_Change_RemovalRefused(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		disk, files, members := vfs.NewMem(), raftvfs.NewMem(), map[uint64]string{1: nodeOf(1)}
		h, stop := startAlone(t, disk, files, members, false)
		h.LeadAlone(1)
		time.Sleep(time.Second)
		m, err := h.Members(t.Context(), 1, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Change(t.Context(), 1, m.Change+1, owner.Step{Kind: owner.Remove, Replica: 1}, time.Second); !errors.Is(err, ErrNotAppended) {
			t.Errorf("a removal that is out of date: got %v, want %v", err, ErrNotAppended)
		}
		if err := h.Change(t.Context(), 1, m.Change, owner.Step{Kind: owner.AddLearner, Replica: FirstJoined, Node: nodeOf(2)}, time.Second); err != nil {
			t.Errorf("add a learner: %v", err)
		}
		stop()

		_, stop = startAlone(t, disk, files, members, true)
		time.Sleep(time.Second) // the replica rereads its log and hears from no leader
		stop()

		h, stop = startAlone(t, disk, files, members, true)
		defer stop()
		h.LeadAlone(1)
		time.Sleep(time.Second)
		if m, err := h.Members(t.Context(), 1, time.Second); err != nil || len(m.Voters) != 1 || len(m.Learners) != 1 {
			t.Errorf("got the members %+v and %v, want a voter and a learner", m, err)
		}
	})
}
