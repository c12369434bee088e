package raftlog

import (
	"errors"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
	sm "github.com/lni/dragonboat/v4/statemachine"
)

func syncsLog(op errorfs.Op) bool {
	return strings.HasSuffix(op.Path, ".log") && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileSyncTo)
}

// A save with entries, a term or a vote syncs once, for any number of replicas. A save of only a
// commit index does not sync. A state machine's sync is free if the log was synced after its write.
func TestLog_Syncs(t *testing.T) {
	var syncs atomic.Int32
	l, db := openLog(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if syncsLog(op) {
			syncs.Add(1)
		}
		return nil
	})))
	defer db.Close()
	save := func(us ...pb.Update) func() error { return func() error { return l.SaveRaftState(us, 1) } }
	var mark uint64
	for _, x := range []struct {
		what string
		do   func() error
		want int32
	}{
		{"entries of two replicas", save(up(1, pb.State{Term: 1}, entries(1, 3, 1)), up(2, pb.State{Term: 1}, entries(1, 3, 1))), 1},
		{"a commit index", save(up(1, pb.State{Term: 1, Commit: 3}, nil)), 0},
		{"nothing", save(up(1, pb.State{}, nil)), 0},
		{"a vote", save(up(1, pb.State{Term: 1, Vote: 2, Commit: 3}, nil)), 1},
		{"a term", save(up(1, pb.State{Term: 2, Vote: 2, Commit: 3}, nil)), 1},
		{"state, not synced", func() error { mark = l.Mark(); return db.Set([]byte("x"), nil, pebble.NoSync) }, 0},
		{"that state", func() error { return l.SyncAfter(mark) }, 1},
		{"that state again", func() error { return l.SyncAfter(mark) }, 0},
		{"entries after state", func() error {
			mark = l.Mark()
			return l.SaveRaftState([]pb.Update{up(1, pb.State{}, entries(4, 4, 2))}, 1)
		}, 1},
		{"state before entries", func() error { return l.SyncAfter(mark) }, 0},
		{"a snapshot", func() error {
			return l.SaveSnapshots([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(2, 1)}})
		}, 1},
		{"a bootstrap record", func() error { return l.SaveBootstrapInfo(1, 2, pb.Bootstrap{Join: true}) }, 1},
		{"a removal", func() error { return l.RemoveEntriesTo(1, 2, 2) }, 0},
	} {
		before := syncs.Load()
		if err := x.do(); err != nil {
			t.Fatalf("%s: %v", x.what, err)
		}
		l.settle()
		if got := syncs.Load() - before; got != x.want {
			t.Errorf("%s: got %d syncs, want %d", x.what, got, x.want)
		}
	}
}

// New terms that arrive during a sync share the next sync, and none returns before that sync.
func TestLog_WorkersShareASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 5
		through := make(chan struct{}) // lets one sync through
		slow := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
			if syncsLog(op) {
				<-through
			}
			return nil
		})}
		l, db := openLog(t, errorfs.Wrap(vfs.NewMem(), slow))
		defer db.Close()
		slow.On()
		var saves sync.WaitGroup
		defer saves.Wait()
		defer close(through)
		var returned atomic.Int32
		for w := uint64(1); w <= workers; w++ {
			saves.Go(func() {
				if err := l.SaveRaftState([]pb.Update{up(w, pb.State{Term: 1}, entries(1, 3, 1))}, w); err != nil {
					t.Error(err)
				}
				returned.Add(1)
			})
			synctest.Wait()
		}
		for syncs, want := range []int32{0, 1, workers} {
			if syncs > 0 {
				through <- struct{}{}
				synctest.Wait()
			}
			if got := returned.Load(); got != want {
				t.Fatalf("after %d syncs: got %d saves through, want %d", syncs, got, want)
			}
		}
	})
}

// After a crash the commit index may be stale, but never below the snapshot, which would make
// dragonboat panic.
func TestLog_CommitBehindSnapshot(t *testing.T) {
	disk := vfs.NewCrashableMem()
	l, db := openLog(t, disk)
	defer db.Close()
	for _, u := range []pb.Update{up(1, pb.State{Term: 1, Commit: 2}, entries(1, 9, 1)), up(1, pb.State{Term: 1, Commit: 8}, nil)} {
		if err := l.SaveRaftState([]pb.Update{u}, 1); err != nil {
			t.Fatal(err)
		}
	}
	for _, x := range [][2]uint64{{0, 2}, {7, 7}} {
		snap, want := x[0], x[1]
		if err := l.SaveSnapshots([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(snap, 1)}}); err != nil {
			t.Fatal(err)
		}
		then, db := openLog(t, disk.CrashClone(vfs.CrashCloneCfg{}))
		if s, err := then.ReadRaftState(1, 2, snap); err != nil || s.State.Commit != want {
			t.Errorf("after a crash with snapshot %d: got %+v, %v, want commit index %d", snap, s, err, want)
		}
		db.Close()
	}
}

func TestLog_CommittedBy(t *testing.T) {
	l, db := openLog(t, vfs.NewMem())
	defer db.Close()
	if err := l.SaveRaftState([]pb.Update{up(1, pb.State{Term: 2, Commit: 6}, entries(1, 9, 1))}, 1); err != nil {
		t.Fatal(err)
	}
	if err := l.SaveSnapshots([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(3, 1)}}); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		index, term uint64
		want        bool
	}{
		"InSnapshot":  {index: 3, term: 2},
		"Uncommitted": {index: 7, term: 2},
		"EarlierTerm": {index: 6, term: 1},
		"SameTerm":    {index: 6, term: 2, want: true},
		"LaterTerm":   {index: 4, term: 3, want: true},
	} {
		if got := l.CommittedBy(1, 2, tt.index, tt.term); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}

// A leader tells a replica of its removal only once the leader cannot forget the removal in a
// crash. This also holds if the removal was already in the leader's log at startup. Other replicas
// are told immediately.
func TestLog_MayTell(t *testing.T) {
	const removed, other = 3, 4
	disk := vfs.NewCrashableMem()
	l, db := openLog(t, disk)
	defer db.Close()
	for _, x := range []struct {
		what     string
		save     pb.Update
		tell     uint64 // sent to the removed replica
		tellsAll uint64
	}{
		{"a removal", up(1, pb.State{Term: 1, Commit: 4}, append(entries(1, 4, 1), removal(5, removed))), 4, 5},
		{"an entry after it", up(1, pb.State{}, entries(6, 6, 1)), 4, 6},
		{"that it is committed, before it is applied", up(1, pb.State{Term: 1, Commit: 5}, nil), 6, 6},
		{"another removal", up(1, pb.State{}, []pb.Entry{removal(7, removed)}), 6, 7},
		{"another leader's entry in its place", up(1, pb.State{Term: 2, Commit: 5}, entries(7, 8, 2)), 8, 8},
	} {
		if err := l.SaveRaftState([]pb.Update{x.save}, 1); err != nil {
			t.Fatal(err)
		}
		l.settle()
		then, thenDB := openLog(t, disk.CrashClone(vfs.CrashCloneCfg{}))
		if err := then.CheckLast(1, 2); err != nil {
			t.Fatal(err)
		}
		for when, l := range map[string]*Log{"": l, ", after a crash": then} {
			if got, all := l.MayTell(1, 2, removed), l.MayTell(1, 2, other); got != x.tell || all != x.tellsAll {
				t.Errorf("saved %s%s: tells the removed one of %d and others of %d, want %d and %d", x.what, when, got, all, x.tell, x.tellsAll)
			}
		}
		if err := thenDB.Close(); err != nil {
			t.Error(err)
		}
	}
	if !l.Keeps(1, 2, 5) || l.Keeps(1, 2, 6) {
		t.Error("a crash makes the replica forget something else than what follows entry 5")
	}
}

// After a crash, a replica has at most one membership change above its commit index. Otherwise
// dragonboat would panic when the replica becomes leader. Its own removal stays uncommitted only
// while that is the last change, even when the log is reread, and however far ahead the commit
// index was.
func TestLog_OwnRemoval(t *testing.T) {
	own, next := removal(5, 2), removal(7, 3)
	applied := func(es ...pb.Entry) pb.Update { return pb.Update{ShardID: 1, ReplicaID: 2, CommittedEntries: es} }
	disk := vfs.NewCrashableMem()
	l, db := openLog(t, disk)
	defer db.Close()
	for _, x := range []struct {
		what string
		save pb.Update
		want uint64
	}{
		{"its own removal", up(1, pb.State{Term: 1, Commit: 4}, append(entries(1, 4, 1), own)), 4},
		{"a commit index, and the entries are yet to be applied", up(1, pb.State{Term: 1, Commit: 6}, entries(6, 6, 1)), 6},
		{"that the removal is applied", applied(own), 4},
		{"another change, since the removal was refused", up(1, pb.State{}, []pb.Entry{next}), 5},
		{"that this is applied", applied(next), 7},
		{"that both are applied again", applied(own, next), 7},
	} {
		if err := l.SaveRaftState([]pb.Update{x.save}, 1); err != nil {
			t.Fatal(err)
		}
		l.settle()
		then, thenDB := openLog(t, disk.CrashClone(vfs.CrashCloneCfg{}))
		if s, err := then.ReadRaftState(1, 2, 0); err != nil || s.State.Commit != x.want {
			t.Errorf("saved %s, after a crash: got %+v, %v, want commit index %d", x.what, s, err, x.want)
		}
		if err := thenDB.Close(); err != nil {
			t.Error(err)
		}
	}
}

// After a sync fails, every save blocks until Release, regardless of its content. Then all saves
// return, and their data is not on disk.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestLog_HoldsAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("disk is broken")
		toggle := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileSyncTo {
				return broken
			}
			return nil
		})}
		disk := vfs.NewCrashableMem()
		var failed atomic.Int32
		l, _, end := openFailing(t, errorfs.Wrap(disk, toggle), func(err error) {
			if !errors.Is(err, broken) {
				t.Errorf("reported: got %v, want %v", err, broken)
			}
			failed.Add(1)
		})
		if err := l.SaveRaftState([]pb.Update{up(1, pb.State{Term: 1}, entries(1, 3, 1))}, 1); err != nil {
			t.Fatal(err)
		}
		toggle.On()
		var returned atomic.Int32
		calls := []func() error{
			func() error { return l.SaveRaftState([]pb.Update{up(1, pb.State{Term: 2}, entries(4, 6, 2))}, 1) },
			func() error { return l.SaveRaftState([]pb.Update{up(2, pb.State{}, nil)}, 2) },
			func() error { return l.SaveRaftState(nil, 3) },
		}
		for _, call := range calls {
			go func() { // stops at Release
				if err := call(); err != nil {
					t.Errorf("after Release: %v", err)
				}
				returned.Add(1)
			}()
			synctest.Wait()
			toggle.Off() // a recovered disk changes nothing
		}
		if got := returned.Load(); got != 0 || failed.Load() == 0 {
			t.Errorf("after a failed sync: got %d answers and %d reports, want none and some", got, failed.Load())
		}
		installed := pb.Update{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(2, 1)}
		if err := l.SaveSnapshots([]pb.Update{installed}); !errors.Is(err, sm.ErrSnapshotStopped) {
			t.Errorf("save of a snapshot's record: got %v, want %v", err, sm.ErrSnapshotStopped)
		}
		installing := []pb.Update{installed}
		go l.SaveRaftState(installing, 1) // stops at Release
		if err := l.SaveBootstrapInfo(3, 2, pb.Bootstrap{}); !errors.Is(err, broken) {
			t.Errorf("save of a bootstrap record: got %v, want %v", err, broken)
		}
		l.Release()
		synctest.Wait()
		if got := returned.Load(); int(got) != len(calls) {
			t.Errorf("after Release: got %d answers, want %d", got, len(calls))
		}
		if got := installing[0]; !pb.IsEmptySnapshot(got.Snapshot) || got.ShardID != installed.ShardID {
			t.Errorf("after Release: got the update %+v, want its shard without the snapshot that was not saved", got)
		}
		if err := errors.Join(l.Close(), end()); !errors.Is(err, broken) {
			t.Errorf("close: got %v, want %v", err, broken)
		}
		now, db := openLog(t, disk.CrashClone(vfs.CrashCloneCfg{}))
		if s, err := now.ReadRaftState(1, 2, 0); err != nil || s.EntryCount != 3 {
			t.Errorf("after the failure: got %+v, %v, want 3 entries", s, err)
		}
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Unreadable entries are never treated as missing. The reader blocks, and the log reports that it
// is stuck.
//
// See https://github.com/nats-io/nats-server/issues/5382.
func TestLog_DamagedEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure atomic.Pointer[error]
		l, db, end := openFailing(t, vfs.NewMem(), func(err error) { failure.Store(&err) })
		if err := l.SaveRaftState([]pb.Update{up(1, pb.State{Term: 1}, entries(1, 3, 1))}, 1); err != nil {
			t.Fatal(err)
		}
		if err := db.Set(prefixOf(raftio.NodeInfo{ShardID: 1, ReplicaID: 2}).entry(2), []byte("garbage"), pebble.Sync); err != nil {
			t.Fatal(err)
		}
		ended := make(chan struct{})
		go func() { // stops at Release
			defer close(ended)
			es, _, err := l.IterateEntries(nil, 0, 1, 2, 1, 4, math.MaxUint64)
			t.Errorf("damaged entries: got %v, %v, want no answer", es, err)
		}()
		synctest.Wait()
		if err := failure.Load(); err == nil || !errors.Is(*err, ErrCorrupt) {
			t.Errorf("reported: got %v, want ErrCorrupt", err)
		}
		l.Release()
		<-ended
		<-l.Stuck()
		if err := end(); err != nil {
			t.Error(err)
		}
	})
}

// No membership change follows LastChange, and at most one follows PriorChange. That also holds after a
// truncation, a restart or a snapshot.
func TestLog_LastChange(t *testing.T) {
	disk := vfs.NewCrashableMem()
	l, db := openLog(t, disk)
	defer db.Close()
	for _, x := range []struct {
		what            string
		save            pb.Update
		want, wantPrior uint64
	}{
		{"a change", up(1, pb.State{Term: 1}, append(entries(1, 2, 1), removal(3, 4))), 3, 0},
		{"entries", up(1, pb.State{}, entries(4, 5, 1)), 3, 0},
		{"another change", up(1, pb.State{}, []pb.Entry{removal(6, 3)}), 6, 3},
		{"two changes at once", up(1, pb.State{}, []pb.Entry{removal(7, 5), removal(8, 6)}), 8, 7},
		{"entries in its place", up(1, pb.State{Term: 2}, entries(4, 4, 2)), 3, 3},
		{"a snapshot", pb.Update{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(9, 2)}, 9, 9},
	} {
		timeSave(t, l, 1, x.save)
		l.settle()
		then, thenDB := openLog(t, disk.CrashClone(vfs.CrashCloneCfg{}))
		err := errors.Join(then.CheckLast(1, 2), thenDB.Close())
		if got, restarted := l.LastChange(1, 2), then.LastChange(1, 2); err != nil || got != x.want || restarted < x.want {
			t.Errorf("saved %s: got %d, and %d and %v after a restart, want %d", x.what, got, restarted, err, x.want)
		}
		if got, restarted := l.PriorChange(1, 2), then.PriorChange(1, 2); got != x.wantPrior || restarted < x.wantPrior {
			t.Errorf("saved %s: got the prior change %d, and %d after a restart, want %d", x.what, got, restarted, x.wantPrior)
		}
	}
}
