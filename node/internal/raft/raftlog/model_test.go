package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// A shadow is the expected content of one replica's log.
type shadow struct {
	state    pb.State
	snapshot pb.Snapshot
	entries  []pb.Entry // contiguous, with no gap after the snapshot
}

// next returns the index after the last entry.
func (s shadow) next() uint64 {
	if n := len(s.entries); n > 0 {
		return s.entries[n-1].Index + 1
	}
	return s.snapshot.Index + 1
}

// from returns the entries starting at index.
func (s shadow) from(index uint64) []pb.Entry {
	for i := range s.entries {
		if s.entries[i].Index >= index {
			return s.entries[i:]
		}
	}
	return nil
}

// A model is the expected content of the logs of several shards, each for replica 2.
type model map[uint64]shadow

// step performs one random operation that dragonboat might perform on the store, and returns the
// updated model.
func (m model) step(r *rand.Rand, l raftio.ILogDB) (model, error) {
	to := maps.Clone(m)
	shard := r.Uint64N(4) + 1
	s := m[shard]
	switch k := r.IntN(100); {
	case k < 70:
		var us []pb.Update
		for range r.IntN(3) + 1 {
			us = append(us, to.update(r, shard))
			shard = shard%4 + 1
		}
		return to, l.SaveRaftState(us, 1)
	case k < 80 && s.state.Commit > s.snapshot.Index:
		s.snapshot = snapshot(s.snapshot.Index+1+r.Uint64N(s.state.Commit-s.snapshot.Index), s.state.Term)
		to[shard] = s
		return to, l.SaveSnapshots([]pb.Update{{ShardID: shard, ReplicaID: 2, Snapshot: s.snapshot}})
	case k < 97 && s.snapshot.Index > 1:
		index := r.Uint64N(s.snapshot.Index-1) + 1
		s.entries = s.from(index + 1)
		to[shard] = s
		return to, l.RemoveEntriesTo(shard, 2, index)
	case k < 98:
		delete(to, shard)
		return to, l.RemoveNodeData(shard, 2)
	}
	return to, nil
}

// update returns a random update and applies it to the model.
func (m model) update(r *rand.Rand, shard uint64) pb.Update {
	s := m[shard]
	u := pb.Update{ShardID: shard, ReplicaID: 2}
	if s.state.Term == 0 || r.IntN(8) == 0 {
		s.state.Term, s.state.Vote = s.state.Term+1, r.Uint64N(4)
	}
	switch k := r.IntN(20); {
	case k == 0:
		s.snapshot = snapshot(s.next()+r.Uint64N(9), s.state.Term)
		s.state.Commit, s.entries = s.snapshot.Index, nil
		u.Snapshot = s.snapshot
	case k < 14:
		first := s.next()
		if r.IntN(5) == 0 { // a new leader has different entries
			s.state.Term++
			first -= r.Uint64N(first - s.state.Commit)
		}
		u.EntriesToSave = entries(first, first+r.Uint64N(6), s.state.Term)
		kept := s.entries[:len(s.entries)-len(s.from(first))]
		s.entries = append(kept[:len(kept):len(kept)], u.EntriesToSave...)
	}
	s.state.Commit += r.Uint64N(s.next() - s.state.Commit)
	if s.state != m[shard].state {
		u.State = s.state
	}
	m[shard] = s
	return u
}

// check compares the store with the model. After a crash, a commit index may be older and removed
// entries may reappear. The model then adopts the store's content.
func (m model) check(l raftio.ILogDB, crashed bool) error {
	for shard := uint64(1); shard <= 4; shard++ {
		s, ok := m[shard]
		ss, err := l.GetSnapshot(shard, 2)
		if err != nil {
			return err
		}
		if diff := cmp.Diff(s.snapshot, ss, cmpopts.IgnoreUnexported(pb.Snapshot{}), cmpopts.EquateEmpty()); diff != "" {
			return fmt.Errorf("shard %d: snapshot: -want +got:\n%s", shard, diff)
		}
		got, err := l.ReadRaftState(shard, 2, ss.Index)
		if !ok {
			if !errors.Is(err, raftio.ErrNoSavedLog) {
				return fmt.Errorf("shard %d: got %+v, %w, want ErrNoSavedLog", shard, got, err)
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("shard %d: state: %w", shard, err)
		}
		if commit := got.State.Commit; crashed && commit < s.state.Commit && commit >= ss.Index {
			s.state.Commit = commit
			m[shard] = s
		}
		if got.State != s.state || got.FirstIndex+got.EntryCount != s.next() && got.FirstIndex != s.next()-1 {
			return fmt.Errorf("shard %d: got %+v, want %+v and entries up to %d", shard, got, s.state, s.next())
		}
		low := ss.Index + 1
		if len(s.entries) > 0 {
			low = s.entries[0].Index
		}
		es, _, err := l.IterateEntries(nil, 0, shard, 2, low, s.next()+9, math.MaxUint64)
		same := func(a, b pb.Entry) bool { return a.Index == b.Index && a.Term == b.Term && bytes.Equal(a.Cmd, b.Cmd) }
		// A diff of thousands of entries is slow.
		if err != nil || !slices.EqualFunc(s.entries, es, same) {
			return fmt.Errorf("shard %d: entries: %w, -want +got:\n%s", shard, err, cmp.Diff(s.entries, es))
		}
	}
	return nil
}
