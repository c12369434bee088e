package raft

import "context"

// firstTerm is the term in which the initial members of a group start. It never has a leader.
const firstTerm = 1

// CampaignFirst asks the replica here to start its group's first election, and reports whether the
// replica is past that point. Repeat the call until then, because dragonboat ignores the request
// before it has applied the initial members.
//
// The campaign cannot depose a leader, since no leader has a lower term than the campaign.
func (h *Host) CampaignFirst(shard, replica uint64) (done bool) {
	if _, term := h.Leader(shard); term > firstTerm || replica >= FirstJoined {
		return true
	}
	h.net.Replace(shard, replica, replica, firstTerm, false)
	return false
}

// Announce tells a node that the replicas here have started; see raftnet.Factory.Announce.
func (h *Host) Announce(ctx context.Context, node string) bool { return h.net.Announce(ctx, node) }

// sendHeartbeats makes the leaders here send heartbeats at once, by starting reads that nothing
// waits for. A restarted replica cannot catch up before it has heard from its leader.
func (h *Host) sendHeartbeats() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for shard := range h.replicas {
		if h.leadsLocked(shard).Self {
			h.Wake(shard)
			_, _ = h.nh.ReadIndex(shard, h.timeout(h.c.ElectionTimeout)) // The regular heartbeat follows anyway.
		}
	}
}
