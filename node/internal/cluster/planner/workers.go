package planner

import (
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
)

// workerGrace is how long a node still counts as a worker after its Own has ended or it has
// restarted, so that a short break changes no layout.
const workerGrace = 30 * time.Second

// workerHistory holds the time at which each node last counted as running Own.
type workerHistory map[string]time.Duration

// markIdle marks the nodes that run no Own, provided that some other node is a worker.
func (h workerHistory) markIdle(in place.Input, member func(id string) (membership.Member, bool), age func(id string) time.Duration, now time.Duration) {
	maps.DeleteFunc(h, func(_ string, at time.Duration) bool { return now-at > workerGrace })
	if len(h) == 0 && !slices.ContainsFunc(in.Nodes, func(x place.Node) bool { m, _ := member(x.ID); return m.Runs }) {
		return
	}
	for i, x := range in.Nodes {
		m, known := member(x.ID)
		// Own ends before its node leaves, so only the layout shows whether an absent node is a worker.
		absent := !known || m.Leaves || !peer.Up(m)
		prefers := func(s place.Shard) bool { return slices.Index(s.Nodes, x.ID) == 0 }
		if m.Runs || absent && slices.ContainsFunc(in.Shards[1:], prefers) {
			h[x.ID] = now
		}
		_, works := h[x.ID]
		// A new planner has no history of a node that has just restarted.
		if !works {
			justRestarted := m.Incarnation > 1 && age(x.ID) < workerGrace
			works = justRestarted && slices.ContainsFunc(in.Shards[1:], prefers)
		}
		in.Nodes[i].Idle = !works
	}
}
