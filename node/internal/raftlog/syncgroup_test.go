package raftlog

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// syncTime is the duration of a slowLog's sync.
const syncTime = 10 * maxSyncWait

// A slowLog starts with entry 1 of shards 1 to 4, each saved by the worker with the same number.
type slowLog struct {
	*Log
	t     *testing.T
	disk  *vfs.MemFS
	syncs atomic.Int32 // syncs since the setup
}

func withSlowLog(t *testing.T, f func(t *testing.T, l *slowLog)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &slowLog{t: t, disk: vfs.NewCrashableMem()}
		log, db := openLog(t, errorfs.Wrap(l.disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if syncsLog(op) {
				time.Sleep(syncTime)
				l.syncs.Add(1)
			}
			return nil
		})))
		defer db.Close()
		l.Log = log
		for w := range uint64(4) {
			l.add(w+1, 1)
		}
		l.syncs.Store(0)
		f(t, l)
	})
}

// add makes a worker save an entry, which must survive an immediate crash.
func (l *slowLog) add(worker, index uint64) {
	if err := l.SaveRaftState([]pb.Update{up(worker, pb.State{Term: 1}, entries(index, index, 1))}, worker); err != nil {
		l.t.Error(err)
	}
	then, db := openLog(l.t, l.disk.CrashClone(vfs.CrashCloneCfg{}))
	defer db.Close()
	if s, err := then.ReadRaftState(worker, 2, 0); err != nil || s.EntryCount != index {
		l.t.Errorf("worker %d, after a crash: got %d entries, %v, want %d", worker, s.EntryCount, err, index)
	}
}

// A worker leaves the sync to another worker that is expected to bring entries, and waits only as
// long as that is useful.
func TestLog_Expect(t *testing.T) {
	const soon = maxSyncWait / 2
	for name, c := range map[string]struct {
		shard uint64           // the shard of the expected replica
		other func(l *slowLog) // what happens shortly after worker 1 arrives
		took  time.Duration    // the duration of worker 1's save, with one sync in total
	}{
		"Comes":        {2, func(l *slowLog) { l.add(2, 2) }, soon + syncTime},
		"ComesEmpty":   {2, func(l *slowLog) { _ = l.SaveRaftState(nil, 2) }, soon + syncTime},
		"StaysAway":    {2, func(*slowLog) {}, maxSyncWait + syncTime},
		"OthersAreNot": {2, func(l *slowLog) { _ = l.SaveRaftState(nil, 3) }, maxSyncWait + syncTime},
		"NextIsDue":    {2, func(l *slowLog) { l.Expect(3, 2); _ = l.SaveRaftState(nil, 2) }, maxSyncWait + syncTime},
		"ReplicaIsCut": {2, func(l *slowLog) { _ = l.RemoveEntriesTo(1, 2, 1) }, maxSyncWait + syncTime},
		"Itself":       {1, func(*slowLog) {}, syncTime},
		"Unknown":      {9, func(*slowLog) {}, syncTime},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowLog(t, func(t *testing.T, l *slowLog) {
				l.Expect(c.shard, 2)
				var other sync.WaitGroup
				defer other.Wait()
				other.Go(func() { // stops when the action returns
					time.Sleep(soon)
					c.other(l)
				})
				began := time.Now()
				l.add(1, 2)
				took := time.Since(began)
				if other.Wait(); took != c.took || l.syncs.Load() != 1 {
					t.Errorf("got %d syncs, and the save took %v; want 1 and %v", l.syncs.Load(), took, c.took)
				}
				began = time.Now()
				if l.add(3, 2); time.Since(began) != syncTime {
					t.Errorf("the next save took %v, want %v: nobody is expected any more", time.Since(began), syncTime)
				}
			})
		})
	}
}

// However workers arrive, expected or not, each save survives a crash and waits for at most two
// syncs.
func TestLog_Expect_AtRandom(t *testing.T) {
	withSlowLog(t, func(t *testing.T, l *slowLog) {
		var all sync.WaitGroup
		defer all.Wait()
		for w := uint64(1); w <= 4; w++ {
			all.Go(func() { // stops after its saves
				r := rand.New(rand.NewPCG(w, 0))
				for index := uint64(2); index < underRace[uint64](60, 20); index++ {
					time.Sleep(time.Duration(r.IntN(3)) * syncTime)
					if r.IntN(4) > 0 {
						l.Expect(w, 2)
					}
					time.Sleep(time.Duration(r.IntN(4)) * maxSyncWait / 2)
					began := time.Now()
					if l.add(w, index); time.Since(began) > 2*syncTime+4*maxSyncWait {
						t.Errorf("worker %d: entry %d took %v", w, index, time.Since(began))
					}
				}
			})
		}
	})
}
