package roster

import (
	"iter"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// Tiers ranks the workers by what gossip says about their nodes; see assign.Tiers. The keys of both
// maps are the UUIDs of nodes.
func Tiers[R any](members iter.Seq[node.Member], workers map[string]R) map[string]int {
	conditions := map[string]assign.Condition{}
	for m := range members {
		if m.Unfit == node.UnfitWork { // The registration restricts only the placement whose work fails.
			m.Unfit = ""
		}
		if _, works := workers[m.ID]; works {
			conditions[m.ID] = assign.Condition{Draining: m.Draining, Unfit: string(m.Unfit)}
		}
	}
	return assign.Tiers(conditions, len(workers))
}
