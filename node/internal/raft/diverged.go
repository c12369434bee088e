package raft

import (
	"slices"
	"sync/atomic"

	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
)

// An anchor is the last entry that a replica knew to be committed when it started. Every later leader
// has that entry (Raft paper, 5.4), unless a majority was restored from older copies of their disks.
//
// Dragonboat does not expect that. The replica would acknowledge entries that it does not have, and keep
// its other contents. Such a replica is therefore cut out of its group, and its owner reports it as
// lagging. The node does not fail, because its other replicas may be needed for their quorums.
type anchor struct {
	replica     uint64
	index, term uint64
	startTerm   uint64 // leaders of earlier terms may lack the entry
	diverged    atomic.Bool
}

// contradicts reports whether m shows that its sender has another entry at the anchor's index, or none.
func (a *anchor) contradicts(m *pb.Message) bool {
	if m.Type != pb.Replicate || m.Term < a.startTerm {
		return false
	}
	// The message was written to this process, so the anchor was committed by then.
	if last := raftnet.LeadersLastIndex(m); last != 0 && last < a.index {
		return true
	}
	// Terms never decrease along a log.
	conflicts := func(e pb.Entry) bool {
		return e.Index <= a.index && e.Term > a.term || e.Index >= a.index && e.Term < a.term
	}
	previous := pb.Entry{Index: m.LogIndex, Term: m.LogTerm}
	return previous.Term != 0 && conflicts(previous) || slices.ContainsFunc(m.Entries, conflicts)
}

// differs reports whether the receiver of the append m has another entry in place of the proposal e,
// which the leader cannot replace: an entry of the same term, or a committed entry.
func (h *Host) differs(m *pb.Message, e pb.Entry) bool {
	if e.Key == 0 {
		return false
	}
	committed := h.c.Log.CommittedBy(m.ShardID, m.To, e.Index, m.Term) // first, so that the entry is final
	ours := h.c.Log.EntryAt(m.ShardID, m.To, e.Index)
	if ours.Term == e.Term {
		return ours.Key != e.Key
	}
	return committed && ours.Term != 0
}

// voterDiffers reports whether the vote m comes from another history than the candidate's. The log may
// change between the reads, which at worst costs this vote.
func voterDiffers(log raftnet.EntryReader, m *pb.Message) bool {
	theirs := raftnet.NamedEntry(m)
	ours := log.EntryAt(m.ShardID, m.To, theirs.Index)
	switch ours.Term {
	case 0:
		return false
	case theirs.Term:
		return ours.Key != theirs.Key
	}
	// In a single history, a term begins at the same index in all logs.
	last := log.EntryAt(m.ShardID, m.To, log.Last(m.ShardID, m.To))
	return last.Term == theirs.Term
}

// reusesTerm reports whether m is an append from a leader whose history has other entries in the same term,
// or in place of committed entries. Only an append that overlaps the replica's log needs a read.
func (h *Host) reusesTerm(m *pb.Message) bool {
	if m.Type != pb.Replicate {
		return false
	}
	term, _ := h.c.Log.Durable(m.ShardID, m.To)
	last := h.c.Log.Last(m.ShardID, m.To)
	if m.Term < term || len(m.Entries) == 0 && m.LogIndex < last {
		return false
	}
	var overlap pb.Entry
	for _, e := range m.Entries {
		if e.Key != 0 && e.Index <= last && e.Term <= term {
			overlap = e
		}
	}
	return h.differs(m, raftnet.NamedEntry(m)) || h.differs(m, overlap)
}

// setAnchor reads the anchor of a replica that is about to start. That of an empty replica has index 0.
func (h *Host) setAnchor(shard, replica uint64) error {
	h.anchors.Store(shard, &anchor{replica: replica})
	committed := h.c.Log.Committed(shard, replica)
	if committed == 0 || h.c.Stored == nil {
		return nil
	}
	applied, err := h.c.Stored(shard, replica) // The saved commit index may be older than the state.
	if err != nil {
		return err
	}
	a := &anchor{replica: replica, index: max(committed, applied)}
	a.startTerm, _ = h.c.Log.Durable(shard, replica)
	a.term, err = h.c.Log.TermAt(shard, replica, a.index)
	if a.term != 0 {
		h.anchors.Store(shard, a)
	}
	return err
}

// diverged reports whether m is for a replica whose committed entries differ from its leader's, or is
// a vote from a replica with another history.
func (h *Host) diverged(m pb.Message) bool {
	stored, _ := h.anchors.Load(m.ShardID)
	a, ok := stored.(*anchor)
	if !ok || a.replica != m.To {
		return false
	}
	if a.diverged.Load() {
		return true
	}
	if raftnet.IsVote(&m) { // A vote does not show which of the two histories the majority has.
		return voterDiffers(h.c.Log, &m)
	}
	differs := a.contradicts(&m) || h.reusesTerm(&m)
	if differs && !a.diverged.Swap(true) {
		h.c.Logger.Error("replica has diverged from its shard and is no longer used, probably because the nodes' directories are copies from different times: "+
			"give such nodes empty directories, one at a time", "shard", m.ShardID, "replica", m.To)
	}
	return a.diverged.Load()
}
