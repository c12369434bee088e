package node

import (
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// An UnfitReason says why a node is unfit for work. It is empty for a fit node. A node is unfit if
// it has a lasting fault that its peers do not share. Shards, partitions and scheduled runs then
// move to fit nodes that have room. Fitness is advisory: it never ends a lease or a session.
//
// A slow callback on a healthy node makes no node unfit, and neither does one bad link between two healthy
// nodes. Work that would overload any node makes one node after the other unfit.
type UnfitReason string

// The reasons. Later releases may add more.
const (
	UnfitRestarts UnfitReason = "restarts"
	UnfitPauses   UnfitReason = "pauses"
	UnfitNetwork  UnfitReason = "network"
	UnfitSlowDisk UnfitReason = "slow_disk"
	UnfitLeases   UnfitReason = "leases"
	UnfitFullDisk UnfitReason = "full_disk"
	UnfitBusy     UnfitReason = "busy"
	// UnfitWork means that most keys of a task set, or most callbacks of a pool or of [Node.Own], kept
	// failing on the node and then worked on its peers. Only that set's keys, its pool or the shards
	// leave the node. The node is fit again after a successful trial of one key, partition or shard, or if
	// the move harms its peers. See [Config.IgnoreFailingWork] and docs/deploying.md.
	UnfitWork UnfitReason = "work"
	// UnfitDamage means that the node has damaged files, or a replica that differs from the others; see
	// [Node.Verify]. It applies even if the peers have damage too.
	UnfitDamage UnfitReason = "damage"
)

// Describe returns a clause about the node, such as "its disk is nearly full". The text is for
// people and may change.
func (r UnfitReason) Describe() string {
	switch r {
	case UnfitRestarts:
		return "its process keeps restarting"
	case UnfitPauses:
		return "its process keeps pausing"
	case UnfitNetwork:
		return "its network is slow or unreliable"
	case UnfitSlowDisk:
		return "its disk is slow"
	case UnfitLeases:
		return "its leases keep expiring"
	case UnfitBusy:
		return "its process is busy"
	case UnfitWork:
		return "its work fails, but succeeds on other nodes"
	case UnfitFullDisk:
		return "its disk is nearly full"
	case UnfitDamage:
		return "its data is damaged"
	}
	return string(r)
}

// Unfit returns why this node is unfit for work, or "" if it is fit. It never blocks.
// [Member.Unfit] has the same verdict for every node.
func (n *Node) Unfit() UnfitReason { return unfitReason(n.net.fitness.Verdict()) }

func unfitReason(r fitness.Reason) UnfitReason {
	names := [...]UnfitReason{
		fitness.Restarts: UnfitRestarts, fitness.Pauses: UnfitPauses, fitness.Network: UnfitNetwork,
		fitness.SlowDisk: UnfitSlowDisk, fitness.Leases: UnfitLeases, fitness.FullDisk: UnfitFullDisk,
		fitness.Busy: UnfitBusy, fitness.Work: UnfitWork, fitness.Damage: UnfitDamage,
	}
	if int(r) >= len(names) {
		return "other" // The reason is from a later release.
	}
	return names[r]
}

// noteFitness logs a change of a member's fitness. unfit has the reasons that were last logged.
func (n *Node) noteFitness(m membership.Member, unfit map[string]UnfitReason) {
	switch reason := unfitReason(fitness.Of(m)); {
	case reason == unfit[m.ID]:
	case reason != "":
		unfit[m.ID] = reason
		n.rt.Log.Warn("member is unfit for work", "peer", m.Name, "id", m.ID, "reason", reason.Describe())
		n.noteMember(TimelineUnfit, m.ID)
	default:
		delete(unfit, m.ID)
		if peer.Up(m) {
			n.rt.Log.Info("member is fit for work again", "peer", m.Name, "id", m.ID)
			n.noteMember(TimelineFit, m.ID)
		}
	}
}
