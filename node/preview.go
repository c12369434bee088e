package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node/internal/place"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// preview returns the moves in progress, all moves that would follow if nothing else changed, and
// those that are waiting for another node. It returns nil if the answer is unknown, as when a new
// planner has not yet seen which nodes are alive.
func (p *planner) preview(ctx context.Context) *wire.Moves {
	if p.o.l.now()-p.o.since < proven+2*planEvery {
		return nil
	}
	in, _, _, err := p.look(ctx)
	if err != nil {
		return nil
	}
	out := &wire.Moves{}
	for s, shard := range in.Shards {
		if shard.Busy {
			out.Moves = append(out.Moves, &wire.Move{Shard: uint32(s), To: shard.Nodes, Busy: true})
		}
	}
	in.Moves = len(in.Shards)
	moves := nextMoves(in)
	for _, m := range moves {
		out.Moves = append(out.Moves, &wire.Move{Shard: uint32(m.Shard), From: in.Shards[m.Shard].Nodes, To: m.Nodes, Why: m.Why})
	}
	out.Moves = append(out.Moves, stranded(in, moves)...)
	for _, m := range out.Moves {
		shard := in.Shards[m.GetShard()]
		// The shard's owner has just reported the voters, so there is a quorum.
		if len(shard.Voters) > 0 {
			continue
		}
		// Without a quorum nothing moves, whatever is due.
		if why := p.o.l.g.n.minority(m.GetShard(), shard.Nodes); why != "" {
			m.From, m.To, m.Why, m.Busy = shard.Nodes, nil, why, false
		}
	}
	return out
}

// minority returns a message if a shard cannot be changed because too few of its voters' nodes are
// alive. It returns "" if there is a quorum or no voter is known.
func (n *Node) minority(shard uint32, voters []string) string {
	up := 0
	for _, id := range voters {
		if n.alive(id) {
			up++
		}
	}
	if len(voters) == 0 || 2*up > len(voters) {
		return ""
	}
	return fmt.Sprintf("shard %d has no majority: start the nodes that have its replicas", shard)
}

// nextMoves returns the moves that would be made now. It adds the growth of single-replica shards
// that is only waiting for new nodes to be alive long enough.
func nextMoves(in place.Input) []place.Move {
	moves := place.Next(in)
	in.Nodes = slices.Clone(in.Nodes)
	for i := range in.Nodes {
		in.Nodes[i].New = false
	}
	for _, m := range place.Next(in) {
		if len(in.Shards[m.Shard].Nodes) == 1 && len(m.Nodes) > 1 && !hasMove(moves, m.Shard) {
			moves = append(moves, m)
		}
	}
	return moves
}

func hasMove(moves []place.Move, shard int) bool {
	return slices.ContainsFunc(moves, func(m place.Move) bool { return m.Shard == shard })
}

// stranded returns the shards that have a lost or leaving replica but no move to replace it, as
// when a new node has only just appeared.
func stranded(in place.Input, moves []place.Move) (all []*wire.Move) {
	lost := map[string]string{}
	for _, x := range in.Nodes {
		switch x.State {
		case place.Gone:
			lost[x.ID] = "is gone"
		case place.Leaving:
			lost[x.ID] = "leaves"
		}
	}
	for s, shard := range in.Shards {
		i := slices.IndexFunc(shard.Nodes, func(id string) bool { return lost[id] != "" })
		if i < 0 || shard.Busy || hasMove(moves, s) {
			continue
		}
		why := fmt.Sprintf("node %s %s, and nobody can take its place yet", shard.Nodes[i], lost[shard.Nodes[i]])
		all = append(all, &wire.Move{Shard: uint32(s), From: shard.Nodes, Why: why})
	}
	return all
}
