package node

import "math"

// seat describes how well suited a node with a replica of a shard is to own that shard.
type seat struct {
	node string
	runs bool // whether an Own call runs on the node; matters only for user shards
	// The number of free slots. For the shard's current owner, it is nonzero if every Own call
	// there runs for this shard.
	room int
}

// Ranks of candidate owners. Higher is better.
const (
	rankIdle = iota // no Own call runs on the node
	rankFull        // an Own call runs but has no free slot
	rankFree
)

func (s seat) rank() int {
	switch {
	case !s.runs:
		return rankIdle
	case s.room == 0:
		return rankFull
	default:
		return rankFree
	}
}

// choose returns the node that should own a shard, or "" if there is none. The candidates are in
// order of preference. The argument self is the current owner, or "" if the current owner does not
// count.
//
// A shard moves to a candidate of higher rank. It moves to one of equal rank only if that candidate
// is preferred and the move cannot cause a move back. So a shard never moves from one full node to
// another, or into a node's last free slot, which another owner may have chosen too.
func choose(seats []seat, self string) string {
	best, mine := rankIdle, -1
	for _, s := range seats {
		best = max(best, s.rank())
		if s.node == self {
			mine = s.rank()
		}
	}
	if mine == rankFull && best == rankFull {
		return self
	}
	for _, s := range seats {
		if s.rank() != best {
			continue
		}
		if s.node == self || mine != best || best == rankIdle || s.room != 1 {
			return s.node
		}
	}
	return ""
}

// mySeat describes this node as a candidate for a shard that it owns.
func (n *Node) mySeat(g *group) seat {
	runs, _ := n.owning.room()
	s := seat{node: n.ID(), runs: runs && g.id != 0, room: math.MaxInt}
	if n.owning.waits(g) {
		s.room = 0
	}
	return s
}

// seatOf describes another node as a candidate for a shard, according to gossip.
func (n *Node) seatOf(g *group, node string) seat {
	s := seat{node: node}
	if m, ok := n.net.gossip.Member(node); ok && m.Runs && g.id != 0 {
		s.runs, s.room = true, m.Room
		if s.room < 0 {
			s.room = math.MaxInt
		}
	}
	return s
}
