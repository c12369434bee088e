package raftlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// Scan checks all logs in r, which must not change during the call; a snapshot is suitable. It
// returns the last index of each log, counting its snapshot.
//
// The error joins an ErrCorrupt for each problem: an unreadable or unknown record, a gap among or
// before the entries, a decreasing term, a commit index beyond the end, or a missing bootstrap
// record.
func Scan(r pebble.Reader) (map[raftio.NodeInfo]uint64, error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: []byte{KeyPrefix}, UpperBound: []byte{KeyPrefix + 1}})
	if err != nil {
		return nil, fmt.Errorf("scan raft log: %w", err)
	}
	logs := map[raftio.NodeInfo]*logChecker{}
	var errs []error
	for ok := it.First(); ok; ok = it.Next() {
		k := it.Key()
		if len(k) <= prefixLen {
			errs = append(errs, fmt.Errorf("%w: key %x", ErrCorrupt, k))
			continue
		}
		id := prefix(k[:prefixLen]).id()
		s := logs[id]
		if s == nil {
			s = &logChecker{}
			logs[id] = s
		}
		v, err := it.ValueAndErr()
		if err == nil {
			err = s.record(k[prefixLen], k, v)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("log of shard %d, replica %d: %w", id.ShardID, id.ReplicaID, err))
		}
	}
	errs = append(errs, it.Close())
	last := map[raftio.NodeInfo]uint64{}
	for id, s := range logs {
		if err := s.finish(); err != nil {
			errs = append(errs, fmt.Errorf("log of shard %d, replica %d: %w", id.ShardID, id.ReplicaID, err))
		}
		last[id] = max(s.last.Index, s.snapshot.Index)
	}
	return last, errors.Join(errs...)
}

// A logChecker checks the records of one replica, which it must receive in key order.
type logChecker struct {
	hasBootstrap bool
	first        uint64   // of the entries; 0: there is none
	last         pb.Entry // of the entries
	snapshot     pb.Snapshot
	state        pb.State
}

// record looks at one record.
func (s *logChecker) record(kind byte, key, value []byte) error {
	var err error
	switch {
	case kind == kindEntry && len(key) == entryLen:
		return s.entry(indexOf(key), value)
	case len(key) != prefixLen+1:
		return fmt.Errorf("%w: key %x", ErrCorrupt, key)
	case kind == kindBootstrap:
		s.hasBootstrap = true
		err = (&pb.Bootstrap{}).Unmarshal(value)
	case kind == kindSnapshot:
		err = s.snapshot.Unmarshal(value)
	case kind == kindState:
		err = s.state.Unmarshal(value)
	default:
		return fmt.Errorf("%w: record of kind %q", ErrCorrupt, kind)
	}
	if err != nil {
		return fmt.Errorf("%w: record of kind %q: %w", ErrCorrupt, kind, err)
	}
	return nil
}

func (s *logChecker) entry(index uint64, value []byte) error {
	before := s.last
	var e pb.Entry
	if err := e.Unmarshal(value); err != nil {
		return fmt.Errorf("%w: entry %d: %w", ErrCorrupt, index, err)
	}
	s.last = e
	if s.first == 0 {
		s.first = index
	}
	switch {
	case e.Index != index:
		return fmt.Errorf("%w: entry %d says that it is %d", ErrCorrupt, index, e.Index)
	case index != s.first && index != before.Index+1:
		return fmt.Errorf("%w: entry %d follows %d", ErrCorrupt, index, before.Index)
	case e.Term < before.Term:
		return fmt.Errorf("%w: entry %d is of term %d, after one of term %d", ErrCorrupt, index, e.Term, before.Term)
	}
	return nil
}

// finish checks that the replica's records are consistent with each other.
func (s *logChecker) finish() error {
	last := max(s.last.Index, s.snapshot.Index)
	switch {
	case !s.hasBootstrap:
		return fmt.Errorf("%w: there is no bootstrap record", ErrCorrupt)
	case s.first > s.snapshot.Index+1:
		return fmt.Errorf("%w: it begins with entry %d, and its snapshot ends with %d", ErrCorrupt, s.first, s.snapshot.Index)
	case s.state.Commit > last:
		return fmt.Errorf("%w: it ends with entry %d, and %d are committed", ErrCorrupt, last, s.state.Commit)
	}
	return nil
}
