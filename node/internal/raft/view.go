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
// for a group with many voters while its members change.
func (h *Host) View(shard uint64) owner.View { return h.ViewAfter(shard, owner.View{}) }

// ViewAfter is View for the end of a confirmation. It has the last change of members whenever before
// does. Otherwise a group that has just turned out to be small would seem to have changed.
func (h *Host) ViewAfter(shard uint64, before owner.View) owner.View {
	h.mu.RLock()
	defer h.mu.RUnlock()
	v := h.leadsLocked(shard)
	if v.Self && (before.Change != 0 || !h.replicas[shard].size.small(v.Term)) {
		v.Change = h.infoLocked(shard).change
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

// keptInfo is what dragonboat published once it had applied every change of members up to the index lastChange.
type keptInfo struct {
	change     uint64
	voters     map[uint64]string
	lastChange uint64
}

// infoLocked returns the members that dragonboat publishes for the shard, which must have a replica here.
//
// The query copies the descriptions of all shards, so its result is kept until the log has a further
// change of members. A kept result is never stale, because dragonboat saves an entry or a snapshot in
// the log before it applies it. A result that was kept for some time instead could hide a change during a
// confirmation.
func (h *Host) infoLocked(shard uint64) *keptInfo {
	s := h.replicas[shard]
	lastChange := h.c.Log.LastChange(shard, s.replica)
	if kept := s.info.Load(); kept != nil && kept.lastChange == lastChange {
		return kept
	}
	// lastChange may also be a rejected change, a snapshot, or the end of the log at a restart. Dragonboat
	// applies entries in order, so a later entry shows that it has passed that index.
	passed := s.machine.given.Load() > lastChange
	info := &keptInfo{lastChange: lastChange}
	for _, i := range h.nh.GetNodeHostInfo(dragonboat.NodeHostInfoOption{SkipLogInfo: true}).ShardInfoList {
		if i.ShardID == shard {
			info.change = i.ConfigChangeIndex
			info.voters = i.Replicas
		}
	}
	if passed || info.change == lastChange {
		s.info.Store(info)
	}
	return info
}
