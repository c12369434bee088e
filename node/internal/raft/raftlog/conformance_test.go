//go:build integration

package raftlog

import (
	"errors"
	"math"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// These tests state the contract of a log store, derived from raftio and from how dragonboat calls
// it. dragonboat's own stores satisfy all of it too.

func (s *store) save(us ...pb.Update) {
	s.t.Helper()
	if err := s.SaveRaftState(us, 1); err != nil {
		s.t.Fatalf("save: %v", err)
	}
}

// wantEntries checks the result of reading [low, high).
func (s *store) wantEntries(shard, low, high, maxSize uint64, want []pb.Entry) {
	s.t.Helper()
	before := []pb.Entry{{Index: low - 1, Term: 1}} // the result is appended to this
	got, size, err := s.IterateEntries(before, 7, shard, 2, low, high, maxSize)
	if err != nil {
		s.t.Fatalf("entries [%d, %d): %v", low, high, err)
	}
	wantSize := uint64(7)
	for i := range want {
		wantSize += uint64(want[i].SizeUpperLimit())
	}
	if diff := cmp.Diff(want, got[1:], cmpopts.EquateEmpty()); diff != "" || size != wantSize {
		s.t.Errorf("entries [%d, %d) up to %d bytes: got size %d, want %d, -want +got:\n%s", low, high, maxSize, size, wantSize, diff)
	}
}

func (s *store) wantState(shard, last uint64, want raftio.RaftState) {
	s.t.Helper()
	got, err := s.ReadRaftState(shard, 2, last)
	if err != nil || got != want {
		s.t.Errorf("state from %d on: got %+v, %v, want %+v", last, got, err, want)
	}
}

// twice runs a check on the store, reopens the store, and runs the check again.
func (s *store) twice(check func()) {
	s.t.Helper()
	check()
	s.reopen()
	check()
}

// Each replica reads back its own entries as they were saved, up to the limits. The entry that
// exceeds the size limit is included.
func TestLog_Entries(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		a, b := entries(1, 9, 1), entries(1, 4, 3)
		a[4] = pb.Entry{Index: 5, Term: 1, Key: 1} // like a new leader's first entry
		a[5] = pb.Entry{Index: 6, Term: 1, Type: pb.ConfigChangeEntry, Key: math.MaxUint64, Cmd: make([]byte, 300)}
		s.save(up(1, pb.State{Term: 1, Vote: 2, Commit: 3}, a[:6]), up(2, pb.State{Term: 3, Vote: 1}, b))
		s.save(up(1, pb.State{}, a[6:]))
		s.twice(func() {
			s.wantEntries(1, 1, 10, math.MaxUint64, a)
			s.wantEntries(1, 3, 5, math.MaxUint64, a[2:4])
			s.wantEntries(1, 9, 10, 0, a[8:])
			s.wantEntries(1, 2, 9, 0, a[1:2])
			s.wantEntries(1, 1, 9, 7+uint64(a[0].SizeUpperLimit()), a[:2])
			s.wantEntries(1, 1, 9, 7+uint64(a[0].SizeUpperLimit())-1, a[:1])
			s.wantEntries(2, 1, 5, math.MaxUint64, b)
			s.wantState(1, 0, raftio.RaftState{State: pb.State{Term: 1, Vote: 2, Commit: 3}, FirstIndex: 1, EntryCount: 9})
			s.wantState(2, 0, raftio.RaftState{State: pb.State{Term: 3, Vote: 1}, FirstIndex: 1, EntryCount: 4})
		})
	})
}

// A new leader's entries replace those of older terms, and the entries after them are removed.
func TestLog_Overwrite(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		old, newer := entries(1, 9, 1), entries(4, 6, 2)
		s.save(up(1, pb.State{Term: 1, Commit: 3}, old))
		s.save(up(1, pb.State{Term: 2, Commit: 3}, newer))
		want := append(old[:3:3], newer...)
		s.twice(func() {
			s.wantEntries(1, 1, 7, math.MaxUint64, want)
			s.wantEntries(1, 5, 10, math.MaxUint64, want[4:])
			s.wantState(1, 0, raftio.RaftState{State: pb.State{Term: 2, Commit: 3}, FirstIndex: 1, EntryCount: 6})
		})
		// The old entries after this one must not reappear.
		s.save(up(1, pb.State{}, entries(7, 7, 2)))
		s.twice(func() { s.wantEntries(1, 6, 10, math.MaxUint64, append(newer[2:3:3], entries(7, 7, 2)...)) })
	})
}

// The store reports when a replica has saved nothing. A bootstrap record alone does not count as
// state.
func TestLog_New(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		check := func() {
			if st, err := s.ReadRaftState(1, 2, 0); !errors.Is(err, raftio.ErrNoSavedLog) {
				t.Errorf("state of a new replica: got %+v, %v, want ErrNoSavedLog", st, err)
			}
			if ss, err := s.GetSnapshot(1, 2); err != nil || !pb.IsEmptySnapshot(ss) {
				t.Errorf("snapshot of a new replica: got %+v, %v, want an empty one", ss, err)
			}
			if b, err := s.GetBootstrapInfo(1, 3); !errors.Is(err, raftio.ErrNoBootstrapInfo) {
				t.Errorf("bootstrap record of a new replica: got %+v, %v, want ErrNoBootstrapInfo", b, err)
			}
			s.wantEntries(1, 1, 5, math.MaxUint64, nil)
		}
		check()
		for _, id := range []raftio.NodeInfo{{ShardID: 1, ReplicaID: 2}, {ShardID: 255, ReplicaID: math.MaxUint64}, {ShardID: 256, ReplicaID: 1}} {
			want := pb.Bootstrap{Addresses: map[uint64]string{id.ReplicaID: "here"}, Type: pb.OnDiskStateMachine}
			if err := s.SaveBootstrapInfo(id.ShardID, id.ReplicaID, want); err != nil {
				t.Fatal(err)
			}
			got, err := s.GetBootstrapInfo(id.ShardID, id.ReplicaID)
			if err != nil || !cmp.Equal(got, want) {
				t.Errorf("bootstrap record: got %+v, %v, want %+v", got, err, want)
			}
		}
		s.twice(func() {
			check()
			s.wantReplicas(raftio.NodeInfo{ShardID: 1, ReplicaID: 2}, raftio.NodeInfo{ShardID: 255, ReplicaID: math.MaxUint64}, raftio.NodeInfo{ShardID: 256, ReplicaID: 1})
		})
	})
}

func (s *store) wantReplicas(want ...raftio.NodeInfo) {
	s.t.Helper()
	got, err := s.ListNodeInfo()
	less := func(a, b raftio.NodeInfo) bool { return a.ShardID < b.ShardID }
	if diff := cmp.Diff(want, got, cmpopts.SortSlices(less), cmpopts.EquateEmpty()); err != nil || diff != "" {
		s.t.Errorf("replicas: %v, -want +got:\n%s", err, diff)
	}
}

// A replica's own snapshot leaves the log unchanged, and allows it to be compacted. After a
// restart, the log is read from the snapshot onward.
func TestLog_Compaction(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		es := entries(1, 20, 1)
		s.save(up(1, pb.State{Term: 1, Commit: 15}, es))
		if err := s.SaveSnapshots([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(12, 1)}}); err != nil {
			t.Fatal(err)
		}
		s.twice(func() { s.wantEntries(1, 1, 21, math.MaxUint64, es) })
		if err := s.RemoveEntriesTo(1, 2, 10); err != nil {
			t.Fatal(err)
		}
		done, err := s.CompactEntriesTo(1, 2, 10)
		if err != nil {
			t.Fatal(err)
		}
		<-done
		s.save(up(1, pb.State{Term: 1, Commit: 20}, entries(21, 21, 1)))
		s.twice(func() {
			s.wantEntries(1, 11, 22, math.MaxUint64, append(es[10:20:20], entries(21, 21, 1)...))
			s.wantEntries(1, 5, 8, math.MaxUint64, nil)
			s.wantSnapshot(snapshot(12, 1))
			s.wantState(1, 12, raftio.RaftState{State: pb.State{Term: 1, Commit: 20}, FirstIndex: 12, EntryCount: 10})
		})
	})
}

// One worker compacts the log while another appends to it and reads it. Neither undoes the other's
// work.
func TestLog_CompactionBesideAppends(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		const last, kept = 300, 5
		saved := make(chan uint64)
		var cutter sync.WaitGroup
		cutter.Go(func() {
			for index := range saved {
				err := s.SaveSnapshots([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(index, 1)}})
				err = errors.Join(err, s.RemoveEntriesTo(1, 2, index-kept))
				if err != nil {
					t.Errorf("cut behind %d: %v", index, err)
				}
			}
		})
		stop := sync.OnceFunc(func() { close(saved); cutter.Wait() })
		defer stop()
		s.save(up(1, pb.State{Term: 1, Commit: kept}, entries(1, kept, 1)))
		for index := uint64(kept + 1); index <= last && !t.Failed(); index++ {
			s.save(up(1, pb.State{Term: 1, Commit: index}, entries(index, index, 1)))
			s.wantEntries(1, index-kept+1, index+1, math.MaxUint64, entries(index-kept+1, index, 1))
			saved <- index
		}
		stop()
		s.twice(func() {
			s.wantSnapshot(snapshot(last, 1))
			s.wantEntries(1, last-kept+1, last+1, math.MaxUint64, entries(last-kept+1, last, 1))
			s.wantEntries(1, 1, last-kept+1, math.MaxUint64, nil)
			s.wantState(1, last, raftio.RaftState{State: pb.State{Term: 1, Commit: last}, FirstIndex: last})
		})
	})
}

func (s *store) wantSnapshot(want pb.Snapshot) {
	s.t.Helper()
	got, err := s.GetSnapshot(1, 2)
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(pb.Snapshot{}), cmpopts.EquateEmpty()); err != nil || diff != "" {
		s.t.Errorf("snapshot: %v, -want +got:\n%s", err, diff)
	}
}

// A snapshot from another replica is ahead of the log, and the log continues after it. An older
// snapshot changes nothing.
func TestLog_SnapshotAhead(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		s.save(up(1, pb.State{Term: 1, Commit: 5}, entries(1, 9, 1)))
		u := up(1, pb.State{Term: 2, Commit: 50}, nil)
		u.Snapshot = snapshot(50, 2)
		s.save(u)
		s.twice(func() {
			s.wantSnapshot(snapshot(50, 2))
			s.wantState(1, 50, raftio.RaftState{State: pb.State{Term: 2, Commit: 50}, FirstIndex: 50})
		})
		s.save(up(1, pb.State{Term: 2, Commit: 51}, entries(51, 53, 2)))
		if err := s.SaveSnapshots([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(40, 2)}}); err != nil {
			t.Fatal(err)
		}
		s.twice(func() {
			s.wantSnapshot(snapshot(50, 2))
			s.wantState(1, 50, raftio.RaftState{State: pb.State{Term: 2, Commit: 51}, FirstIndex: 51, EntryCount: 3})
			s.wantEntries(1, 51, 54, math.MaxUint64, entries(51, 53, 2))
		})
	})
}

// Removing a replica leaves none of its data and does not affect other replicas.
func TestLog_RemoveNodeData(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		for shard := uint64(1); shard <= 2; shard++ {
			if err := s.SaveBootstrapInfo(shard, 2, pb.Bootstrap{Join: true}); err != nil {
				t.Fatal(err)
			}
			s.save(up(shard, pb.State{Term: 1, Commit: 5}, entries(1, 9, 1)))
		}
		if err := s.SaveSnapshots([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(5, 1)}}); err != nil {
			t.Fatal(err)
		}
		if err := s.RemoveNodeData(1, 2); err != nil {
			t.Fatal(err)
		}
		s.twice(func() {
			s.wantReplicas(raftio.NodeInfo{ShardID: 2, ReplicaID: 2})
			if st, err := s.ReadRaftState(1, 2, 0); !errors.Is(err, raftio.ErrNoSavedLog) {
				t.Errorf("state of a removed replica: got %+v, %v, want ErrNoSavedLog", st, err)
			}
			s.wantSnapshot(pb.Snapshot{})
			s.wantEntries(2, 1, 10, math.MaxUint64, entries(1, 9, 1))
		})
	})
}

// An imported snapshot replaces everything. The replica counts as one that joined, and continues
// after the snapshot.
func TestLog_ImportSnapshot(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		s.save(up(1, pb.State{Term: 9, Vote: 2, Commit: 5}, entries(1, 9, 1)))
		if err := s.ImportSnapshot(snapshot(30, 4), 2); err != nil {
			t.Fatal(err)
		}
		s.reopen() // as the import tool does
		s.twice(func() {
			s.wantSnapshot(snapshot(30, 4))
			s.wantState(1, 30, raftio.RaftState{State: pb.State{Term: 4, Commit: 30}, FirstIndex: 30})
			if b, err := s.GetBootstrapInfo(1, 2); err != nil || !b.Join || b.Type != pb.OnDiskStateMachine {
				t.Errorf("bootstrap record: got %+v, %v, want one that joined", b, err)
			}
		})
		s.save(up(1, pb.State{}, entries(31, 32, 5)))
		s.twice(func() { s.wantEntries(1, 31, 33, math.MaxUint64, entries(31, 32, 5)) })
	})
}
