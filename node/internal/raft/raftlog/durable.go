package raftlog

import "math"

// Durable returns the term and the index of the last entry that the replica would have after a
// crash, or zeros if it has no log.
func (l *Log) Durable(shard, replica uint64) (term, index uint64) {
	if d := l.durable(shard, replica); d != nil {
		return d.saved.Term, d.next - 1
	}
	return 0, 0
}

// CommittedAlone returns the last entry that the replica may have committed without an
// acknowledgement, as a sole voter does. No entry up to it may be applied before it is durable.
func (l *Log) CommittedAlone(shard, replica uint64) uint64 {
	if h := l.cached(shard, replica); h != nil {
		return h.committedAlone
	}
	return 0
}

// MayTell returns the last entry that the replica, as leader, may report as committed to the
// replica to. That is the last entry on its own disk, or math.MaxUint64 if nothing is known.
//
// A replica stops permanently when it hears that its removal is committed. So the removal is
// withheld from it while a crash could make this leader forget the commit and need its vote.
func (l *Log) MayTell(shard, replica, to uint64) uint64 {
	switch d := l.durable(shard, replica); {
	case d == nil:
		return math.MaxUint64
	case d.removed == to && d.removal > d.committed():
		return d.removal - 1
	default:
		return d.next - 1
	}
}

// Keeps reports whether the replica would still know after a crash that the entry at index is
// committed.
func (l *Log) Keeps(shard, replica, index uint64) bool {
	d := l.durable(shard, replica)
	return d != nil && d.committed() >= index
}

// durable returns the replica's state as of the last sync, or nil if it has not been read.
func (l *Log) durable(shard, replica uint64) *logState {
	if r := l.lookup(shard, replica); r != nil {
		return r.durable.Load()
	}
	return nil
}

// markDurable records that a sync has covered the states. Syncs may report in any order.
func markDurable(states []stagedState) {
	for _, s := range states {
		for old := s.r.durable.Load(); old.version < s.to.version; old = s.r.durable.Load() {
			s.r.durable.CompareAndSwap(old, s.to)
		}
	}
}
