package raftlog

import (
	"math"

	"github.com/lni/dragonboat/v4/raftio"
)

// TermAt reads the term of the replica's entry at index. It returns 0 if neither the log nor the newest
// snapshot has that term.
func (l *Log) TermAt(shard, replica, index uint64) (uint64, error) {
	s, err := l.GetSnapshot(shard, replica)
	if err != nil || s.Index == index {
		return s.Term, err
	}
	p := prefixOf(raftio.NodeInfo{ShardID: shard, ReplicaID: replica})
	entries, _, err := l.entries(p, nil, 0, index, index+1, math.MaxUint64)
	if len(entries) == 0 {
		return 0, err
	}
	return entries[0].Term, err
}
