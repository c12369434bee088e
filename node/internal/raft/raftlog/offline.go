package raftlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// ImportIndex is the applied index that the state of an imported replica must have.
const ImportIndex = 1

// Import writes, without syncing, the log of a group whose only member is the replica on node, and
// whose state exists already. The log begins with a snapshot record instead of entries, so replicas
// that join later are sent the state.
func Import(w pebble.Writer, shard, replica uint64, node string) error {
	p := prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
	members := map[uint64]string{replica: node}
	snapshot := pb.Snapshot{
		ShardID: shard, Index: ImportIndex, OnDiskIndex: ImportIndex, Term: 1,
		Type: pb.OnDiskStateMachine, Dummy: true, Imported: true,
		Membership: pb.Membership{ConfigChangeId: ImportIndex, Addresses: members},
	}
	return errors.Join(
		w.Set(p.record(kindBootstrap), pb.MustMarshal(&pb.Bootstrap{Addresses: members, Type: snapshot.Type}), pebble.NoSync),
		w.Set(p.record(kindSnapshot), pb.MustMarshal(&snapshot), pebble.NoSync),
		w.Set(p.record(kindState), pb.MustMarshal(&pb.State{Term: snapshot.Term, Commit: ImportIndex}), pebble.NoSync),
	)
}

// OnlyImported reports whether the replica's log is as Import left it.
func (l *Log) OnlyImported(id raftio.NodeInfo) bool {
	r, err := l.replica(id)
	if err != nil {
		return false
	}
	h := r.current.Load()
	s, err := h.decodeSnapshot()
	return err == nil && s.Imported && h.state.Term == s.Term && h.first == h.next
}

// Bounds describes a replica's log as it is stored.
type Bounds struct {
	Snapshot, SnapshotTerm uint64 // the entry with which the newest snapshot ends; zero if none
	// Needs is the applied index that the state must have reached for the log to continue it.
	Needs uint64
}

// ReadBounds reads the bounds of a replica's log from r.
func ReadBounds(r pebble.Reader, shard, replica uint64) (Bounds, error) {
	h, err := readLogState(r, prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica}))
	if err != nil {
		return Bounds{}, err
	}
	s, err := h.decodeSnapshot()
	return Bounds{Snapshot: s.Index, SnapshotTerm: s.Term, Needs: s.OnDiskIndex}, err
}

// An Entry is an entry of a log as the state machine sees it.
type Entry struct {
	Index, Term uint64
	Command     []byte // nil for Raft's own entries
}

// Walk calls fn with the stored entries from index from to index to, committed or not, until fn
// returns an error. fn owns the entries. A gap between two entries is ErrCorrupt.
func Walk(r pebble.Reader, shard, replica, from, to uint64, fn func(Entry) error) error {
	p := prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: p.entry(from), UpperBound: p.record(kindEntry + 1)})
	if err != nil {
		return err
	}
	var last uint64
	for ok := it.First(); ok && err == nil && indexOf(it.Key()) <= to; ok = it.Next() {
		var e Entry
		e, err = entryAt(it)
		switch {
		case err != nil:
		case last != 0 && e.Index != last+1:
			err = fmt.Errorf("%w: entry %d follows %d", ErrCorrupt, e.Index, last)
		default:
			last, err = e.Index, fn(e)
		}
	}
	return errors.Join(err, it.Close())
}

func entryAt(it *pebble.Iterator) (Entry, error) {
	v, err := it.ValueAndErr()
	if err != nil {
		return Entry{}, err
	}
	var e pb.Entry
	if err := e.Unmarshal(v); err != nil {
		return Entry{}, fmt.Errorf("%w: entry %d: %w", ErrCorrupt, indexOf(it.Key()), err)
	}
	out := Entry{Index: e.Index, Term: e.Term}
	switch {
	case len(e.Cmd) == 0:
	case e.Type == pb.ApplicationEntry:
		out.Command = e.Cmd
	case e.Type == pb.EncodedEntry && e.Cmd[0] == 0: // dragonboat's header for "not compressed"
		out.Command = e.Cmd[1:]
	case e.Type == pb.EncodedEntry:
		return Entry{}, fmt.Errorf("%w: entry %d has the unknown encoding %d", ErrCorrupt, e.Index, e.Cmd[0])
	}
	return out, nil
}
