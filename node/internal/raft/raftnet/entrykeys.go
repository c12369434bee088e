package raftnet

import pb "github.com/lni/dragonboat/v4/raftpb"

// Raft takes two entries with the same index and term for the same entry. That is wrong after a majority
// was restored from older disks, because the majority uses terms again. Dragonboat gives each proposal a
// random key, which tells such entries apart.
//
// An append therefore carries the key of the entry that precedes it, and a vote names the voter's last
// entry. Both use fields that dragonboat ignores in these messages.

// NamedEntry returns the entry of the sender's log that an append or a vote names, without its command.
// The key is zero if the entry is not a proposal. A vote's key is exact, but an append may omit the key.
func NamedEntry(m *pb.Message) pb.Entry {
	return pb.Entry{Index: m.LogIndex, Term: m.LogTerm, Key: m.HintHigh}
}

// LeadersLastIndex returns where the sender's saved log ended when an append was written, or 0. It reveals a
// shorter history to a replica that has compacted the entries that differ.
func LeadersLastIndex(m *pb.Message) uint64 { return m.Hint }

// IsVote reports whether m grants a vote or a pre-vote.
func IsVote(m *pb.Message) bool {
	return (m.Type == pb.RequestVoteResp || m.Type == pb.RequestPreVoteResp) && !m.Reject
}

// An EntryReader returns the index, term and key of a local replica's entries, or else a zero entry. It
// may read the disk.
type EntryReader interface {
	EntryAt(shard, replica, index uint64) pb.Entry
	// EntryIfReadable takes a damaged entry for a missing entry, while EntryAt fails the node.
	EntryIfReadable(shard, replica, index uint64) pb.Entry
	Last(shard, replica uint64) uint64
}

// entryKeys adds the keys to the messages of one connection.
type entryKeys struct {
	log EntryReader // may be nil
	// sent has, by shard, the entry that preceded the last append and that append's last entry. The next
	// append nearly always follows one of the two.
	sent map[uint64][2]sentEntry
}

type sentEntry struct{ replica, index, term, key uint64 }

func (k *entryKeys) addTo(m *pb.Message) {
	switch {
	case k.log == nil:
	case m.Type == pb.Replicate:
		m.Hint = k.log.Last(m.ShardID, m.From)
		m.HintHigh = k.previous(m)
		if len(m.Entries) > 0 {
			last := &m.Entries[len(m.Entries)-1]
			k.sent[m.ShardID] = [2]sentEntry{{m.From, m.LogIndex, m.LogTerm, m.HintHigh}, {m.From, last.Index, last.Term, last.Key}}
		}
	case IsVote(m):
		last := k.log.EntryAt(m.ShardID, m.From, k.log.Last(m.ShardID, m.From))
		m.LogIndex, m.LogTerm, m.HintHigh = last.Index, last.Term, last.Key
	}
}

// previous returns the key of the entry that precedes an append, or zero.
func (k *entryKeys) previous(m *pb.Message) uint64 {
	sent := k.sent[m.ShardID]
	for _, e := range sent {
		if e.replica == m.From && e.index == m.LogIndex && e.term == m.LogTerm {
			return e.key
		}
	}
	e := k.log.EntryIfReadable(m.ShardID, m.From, m.LogIndex)
	if e.Term != m.LogTerm {
		return 0
	}
	sent[0] = sentEntry{m.From, e.Index, e.Term, e.Key}
	k.sent[m.ShardID] = sent
	return e.Key
}
