package raft

import (
	"time"

	"github.com/lni/dragonboat/v4"

	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// Leader is the replica that is published as leader of the shard, 0 if none, and the term.
func (h *Host) Leader(shard uint64) (replica, term uint64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if h.closed {
		return 0, 0
	}
	id, term, ok, err := h.nh.GetLeaderID(shard)
	if err != nil || !ok {
		return 0, term
	}
	return id, term
}

// Reaches reports whether messages from the replicas here arrive at the node.
func (h *Host) Reaches(node string) bool { return h.net.Reaches(node) }

// InSyncAt returns when a remote replica last had everything that the leader here had committed in the
// term, or the zero time.
func (h *Host) InSyncAt(shard, replica, term uint64) time.Time {
	return h.net.InSyncAt(shard, replica, term)
}

// View returns what Raft currently publishes about the shard, for a confirmation. It is expensive
// for a group with many voters.
func (h *Host) View(shard uint64) owner.View { return h.ViewAfter(shard, owner.View{}) }

// ViewAfter is View for the end of a confirmation. It has the last change of members whenever before
// does. Otherwise a group that has just turned out to be small would seem to have changed.
func (h *Host) ViewAfter(shard uint64, before owner.View) owner.View {
	h.mu.RLock()
	defer h.mu.RUnlock()
	v := h.leadsLocked(shard)
	if v.Self && (before.Change != 0 || !h.replicas[shard].size.small(v.Term)) {
		v.Change = h.infoLocked(shard).ConfigChangeIndex
	}
	return v
}

// Leads is View without the last change of members.
func (h *Host) Leads(shard uint64) owner.View {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.leadsLocked(shard)
}

func (h *Host) leadsLocked(shard uint64) owner.View {
	s := h.replicas[shard]
	if h.closed || s == nil {
		return owner.View{}
	}
	id, term, ok, err := h.nh.GetLeaderID(shard)
	return owner.View{Self: err == nil && ok && id == s.replica, Term: term}
}

// manyVoters is the group size from which it matters that dragonboat may count the acknowledgement
// of a removed voter. If one of four voters is removed, the leader and that voter are only half of
// the four but count as a majority of the three, while the other two may have elected another
// leader.
//
// Once a leader has read the members of a smaller group in its term, the group grows only by that
// leader's own steps, or by one step that a former leader left behind, which is not enough to
// matter.
const manyVoters = 4

// infoLocked returns what dragonboat publishes about the shard's replica here. The query scans all
// shards, so small groups that are not changing avoid it.
func (h *Host) infoLocked(shard uint64) dragonboat.ShardInfo {
	for _, i := range h.nh.GetNodeHostInfo(dragonboat.NodeHostInfoOption{SkipLogInfo: true}).ShardInfoList {
		if i.ShardID == shard {
			return i
		}
	}
	return dragonboat.ShardInfo{}
}
