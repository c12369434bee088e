package planner

import (
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// Undecided returns the nodes that may hold replicas again soon, although they cannot receive any now:
// nodes whose drain was abandoned, and undrained nodes with lasting disks that went down recently. A
// drain waits for them, because the copies that it gives up do not return unless two nodes are free.
func Undecided(peers *peer.Client, removed func(id string) bool) (ids []string) {
	cluster := peers.Cluster()
	candidates := peers.Gossip.Select(func(m membership.Member) bool {
		return m.Cluster == cluster && !m.NoReplicas && (m.DrainAbandoned || !peer.Up(m))
	})
	for _, m := range candidates {
		drained := m.Drains && !m.DrainAbandoned
		losesDisk := m.Ephemeral && (m.Leaves || !peer.Up(m))
		overdue := peers.Gossip.Downtime(m.ID) >= peers.LongProbation()
		if gone := drained || losesDisk || overdue; !gone && !removed(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
