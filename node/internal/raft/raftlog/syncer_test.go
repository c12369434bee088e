package raftlog

import (
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// syncTime is the duration of a sync in runSlow.
const syncTime = 200 * time.Millisecond

// runSlow runs f on a log with slow syncs, in which shard 1 is in term 2 with three entries of term 1.
func runSlow(t *testing.T, f func(t *testing.T, l *Log, disk *vfs.MemFS)) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewCrashableMem()
		l, db := openLog(t, disk)
		defer db.Close()
		l.Attach(nil, func() time.Duration { return time.Second })
		timeSave(t, l, 1, up(1, pb.State{Term: 2}, entries(1, 3, 1)))
		l.c.Guard.(*storage.Guard).SimulateSyncs(func() { time.Sleep(syncTime) })
		f(t, l, disk)
	})
}

// timeSave returns how long a worker spends in a save.
func timeSave(t *testing.T, l *Log, worker uint64, updates ...pb.Update) time.Duration {
	t.Helper()
	began := time.Now()
	if err := l.SaveRaftState(updates, worker); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

// When a save returns, a power failure leaves the term, the vote, the snapshot, a committed
// membership change, and each entry that may be acknowledged or reported as committed.
func TestLog_PowerCut(t *testing.T) {
	change := pb.Entry{Index: 4, Term: 2, Type: pb.ConfigChangeEntry}
	for name, updates := range map[string][]pb.Update{
		"Append":     {up(1, pb.State{}, entries(4, 5, 2))},
		"Truncation": {up(1, pb.State{}, entries(2, 3, 2))},
		"Term":       {up(1, pb.State{Term: 3}, nil)},
		"Vote":       {up(1, pb.State{Term: 2, Vote: 1}, nil)},
		"Snapshot":   {{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(9, 2)}},
		"ChangeWrittenEarlier": {
			up(1, pb.State{Term: 2, Commit: 4}, []pb.Entry{change}),
			{ShardID: 1, ReplicaID: 2, CommittedEntries: []pb.Entry{change}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSlow(t, func(t *testing.T, l *Log, disk *vfs.MemFS) {
				for _, u := range updates {
					timeSave(t, l, 1, u)
				}
				then, db := openLog(t, disk.CrashClone(vfs.CrashCloneCfg{}))
				defer db.Close()
				_, index := l.Durable(1, 2)
				index = max(index, l.MayTell(1, 2, 3))
				type promised struct {
					state               pb.State
					snapshot, entryTerm uint64
				}
				read := func(l *Log) (p promised) {
					if es, _, _ := l.IterateEntries(nil, 0, 1, 2, index, index+1, math.MaxUint64); len(es) > 0 {
						p.entryTerm = es[0].Term
					}
					p.state, p.snapshot = l.cached(1, 2).state, l.cached(1, 2).snapshotIndex
					return p
				}
				if got, want := read(then), read(l); got != want {
					t.Errorf("a promise is lost: got %+v at index %d, want %+v", got, index, want)
				}
			})
		})
	}
}

// A worker waits for a leader's ordinary entries only while their sync takes much longer than usual.
func TestLog_OverdueSync(t *testing.T) {
	runSlow(t, func(t *testing.T, l *Log, _ *vfs.MemFS) {
		timeSave(t, l, 1, up(1, pb.State{Term: 2, Vote: 2}, nil))
		for i, want := range []time.Duration{syncTime / 2, 0, syncTime / 2} {
			if i != 1 {
				time.Sleep(time.Minute) // The slow syncs are forgotten.
			}
			index := uint64(4 + i)
			write := timeSave(t, l, 1, up(1, pb.State{}, entries(index, index, 2)))
			time.Sleep(syncTime / 2)
			if other, got := timeSave(t, l, 2), timeSave(t, l, 1); write != 0 || other != 0 || got != want {
				t.Errorf("slow sync %d: got waits of %v for the write, %v for another worker and %v for the writer, want 0, 0 and %v", i+1, write, other, got, want)
			}
			err := l.AwaitDurable(t.Context(), 1, 2, index)
			if _, got := l.Durable(1, 2); err != nil || got != index {
				t.Errorf("got the durable index %d and %v, want %d", got, err, index)
			}
		}
	})
}

// A worker cannot write ahead of the disk without limit.
func TestLog_BoundsUnsyncedBytes(t *testing.T) {
	runSlow(t, func(t *testing.T, l *Log, _ *vfs.MemFS) {
		for index := uint64(4); index < 10; index++ {
			timeSave(t, l, 1, up(1, pb.State{}, []pb.Entry{{Index: index, Term: 2, Cmd: make([]byte, maxUnsynced/4)}}))
			if _, durable := l.Durable(1, 2); index-durable > 4 {
				t.Fatalf("got %d unsynced entries of a quarter of the limit, want at most 4", index-durable)
			}
		}
	})
}

// Entries whose sync has failed never count as durable.
func TestLog_FailedSync(t *testing.T) {
	broken := errors.New("disk is broken")
	var fails atomic.Bool
	l, _, end := openFailing(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if fails.Load() && syncsLog(op) {
			return broken
		}
		return nil
	})), func(error) {})
	defer end()
	l.Release() // The save may already see the failure.
	timeSave(t, l, 1, up(1, pb.State{Term: 1}, entries(1, 3, 1)))
	fails.Store(true)
	timeSave(t, l, 1, up(1, pb.State{}, entries(4, 4, 1)))
	err := l.AwaitDurable(t.Context(), 1, 2, 4)
	if _, got := l.Durable(1, 2); got != 3 || !errors.Is(err, broken) {
		t.Errorf("got the durable index %d and %v, want 3 and %v", got, err, broken)
	}
}
