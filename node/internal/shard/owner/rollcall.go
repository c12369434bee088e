package owner

import "time"

// A roll call confirms leases without Raft. The owner names its position in each group, and a voter
// answers for the groups in which it is present.

// A Position is where a replica stands in its group.
type Position struct {
	Leader, Term    uint64 // as published
	Last, Committed uint64 // indexes of the replica's log
}

// Present reports whether a replica at the position own counts for a roll call. The owner must read
// its position after it has noted the start of the call. A voter must read its position after it
// has recorded the call as a contact with a leader.
//
// The same term shows that the replica has elected no later leader. The same log shows that it has
// no later change of the membership, and that Raft has nothing left to send to it.
func Present(called, own Position) bool {
	return own == called && own.Committed == own.Last
}

// AsBusy returns the position that the owner of a busy shard calls. It has no last index, so Present
// is false for every replica.
func (p Position) AsBusy() Position {
	p.Last = 0
	return p
}

// Busy reports whether p is the result of AsBusy.
func (p Position) Busy() bool { return p.Last < p.Committed }

// PresentBusy is Present for a busy shard, whose logs differ. Like a renewal, the call tolerates one
// change of the membership after the called index; see MayAnswer.
func PresentBusy(called, own Position, priorChange uint64) bool {
	return own.Leader == called.Leader && own.Term == called.Term && MayAnswer(called.Committed, priorChange)
}

// BusyIndex returns the index that the owner of a busy shard calls: its commit index, but never one that
// includes a change after readAt, the index of its roll. Its log has no such change except at lastChange.
func BusyIndex(readAt, committed, lastChange uint64) uint64 {
	if lastChange > readAt {
		return min(committed, lastChange-1)
	}
	return committed
}

// Unanswered stands for a voter that has answered no roll call.
const Unanswered time.Duration = -1

// QuorumSince returns the latest instant since which a quorum has been present, or Unanswered.
// present has an element for every voter, including the owner: the start of the last roll call at
// which that voter was present.
func QuorumSince(present []time.Duration) time.Duration {
	since := Unanswered
	for _, t0 := range present {
		count := 0
		for _, t := range present {
			if t >= t0 {
				count++
			}
		}
		if 2*count > len(present) {
			since = max(since, t0)
		}
	}
	return since
}
