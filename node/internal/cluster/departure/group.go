package departure

import (
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A group describes the Raft group of a shard by the UUIDs of its nodes.
type group struct {
	shard  uint64
	voters []string
	wanted []string       // the voters once a move has ended
	owner  *wire.Identity // nil if no owner answered
}

// describe asks the owners of the shards for their groups. Where no owner answers, this node's own
// knowledge stands in.
func (c *Coordinator) describe(ctx context.Context, shards []*router.Router) []group {
	ctx, cancel := base.WithStepTimeout(ctx, c.askTimeout())
	defer cancel()
	return syncx.Map(shards, func(r *router.Router) group {
		g := group{shard: r.Local.ID}
		g.owner, _ = r.Identify(ctx, 0)
		for _, replica := range r.Local.Replicas() {
			g.wanted = append(g.wanted, replica.GetNode())
		}
		g.voters = g.owner.GetVoters()
		if rep := r.Local.Replica(); len(g.voters) == 0 && rep != nil {
			g.voters = slices.Collect(maps.Values(rep.Voting()))
		}
		if len(g.voters) == 0 {
			g.voters = g.wanted
		}
		return g
	})
}

// Replaced reports whether the owners confirm that none of the shards needs a replica on this node.
func (c *Coordinator) Replaced(ctx context.Context, shards []*router.Router) bool {
	var remaining []*router.Router
	for _, r := range shards {
		if r.Local.LocalReplica() != 0 {
			return false
		}
		if r.Local.Replica() != nil {
			remaining = append(remaining, r)
		}
	}
	return !slices.ContainsFunc(c.describe(ctx, remaining), func(g group) bool {
		return len(g.owner.GetVoters()) == 0 || slices.Contains(g.voters, c.rt.ID.Node)
	})
}

// nodes returns the present and future voters.
func (g group) nodes() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.voters, g.wanted))))
}

// lags reports whether the owner says that the node's replica does not follow the log.
func (g group) lags(node string) bool { return !g.owner.Follows(node) }

// hasQuorum reports whether the live nodes are a majority of the voters.
func (g group) hasQuorum(live func(node string) bool) bool {
	return 2*count(g.voters, live) > len(g.voters)
}

// keepsQuorum reports whether the live nodes are a majority now and at every step of a move. A move
// promotes all new replicas before it removes a live voter, and it may remove the other voters last.
func (g group) keepsQuorum(live func(node string) bool) bool {
	nodes := g.nodes()
	return min(count(g.voters, live), count(g.wanted, live)) > len(nodes)-count(nodes, live)
}

func count(nodes []string, match func(string) bool) (n int) {
	for _, node := range nodes {
		if match(node) {
			n++
		}
	}
	return n
}
