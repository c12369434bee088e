package raft

import (
	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// Contact returns the last contact of the shard's replica here with a leader.
func (h *Host) Contact(shard uint64) raftnet.Contact { return h.net.Contact(shard) }

// LastIndex returns the index of the last entry that the replica here has synced.
func (h *Host) LastIndex(shard, replica uint64) uint64 {
	_, index := h.c.Log.Durable(shard, replica)
	return index
}

// Votes returns the votes that elected the shard's replica here in term, including its own, or nil
// if they are not known.
func (h *Host) Votes(shard, term uint64) []owner.Vote {
	h.mu.RLock()
	s := h.replicas[shard]
	h.mu.RUnlock()
	if s == nil {
		return nil
	}
	return h.net.Votes(shard, s.replica, term)
}

// Replace makes the replica here campaign against the lost leader at once and without a pre-vote,
// unless it has moved past term or follows another leader. The request may have no effect.
func (h *Host) Replace(shard, replica, lost, term uint64) {
	if leader, now := h.Leader(shard); now == term && (leader == lost || leader == 0) {
		h.net.Replace(shard, replica, lost, term, leader == 0)
	}
}

// Succeed makes replicas here campaign at their leaders' request. The call may have no effect.
func (h *Host) Succeed(all []raftnet.Succession) {
	for _, s := range all {
		h.Wake(s.Shard)
	}
	h.net.Succeed(all)
}
