package balance

import (
	"context"
	"slices"

	"github.com/oarlock/oarlock/node/internal/shard"
)

// passToWorkers hands new ownerships to workers at once if this node runs no Own. Such a node wins
// an election when it has the longest log, and nothing works on the shard while it is the owner.
func (b *Balancer) passToWorkers(ctx context.Context) {
	if runs, _ := b.workers.Room(); runs || len(b.freeSlotSince) == 0 {
		return
	}
	skip := map[string]bool{b.rt.ID.Node: true} // A silent worker must not delay every shard.
	for _, local := range b.shards.Locals[1:] {
		o, now := local.Owned(), b.rt.Clock.Now()
		if o == nil || now-o.Since() >= shard.StableFor || !b.mayMove(local) {
			continue
		}
		// The former leader has failed or given the shard up, which gossip may not show yet.
		former := local.FormerLeader()
		workers := slices.DeleteFunc(b.candidates(local, now), func(c candidate) bool {
			return c.rank() != rankFree || c.node == former || skip[c.node]
		})
		if to := local.ReplicaOn(chooseOwner(workers, "")); to != 0 && ctx.Err() == nil {
			b.startHandover(ctx, local, to)
			skip[local.NodeOf(to)] = b.inProgress[local.ID] == ""
		}
	}
}
