package node

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/place"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// underWay tracks the progress of a shard's membership toward its layout.
type underWay struct {
	generation uint64
	since      time.Duration
	patience   time.Duration // how long new replicas may take to catch up
	// Until this time, a raised catch-up timeout is kept even though the shard matches its layout.
	keeps time.Duration
	slow  bool // whether a new replica has exceeded the timeout
}

// next records a new layout. If a new replica took too long, the next ones get twice the time, even
// if the shard went back to its old replicas in between. There may be much data to copy, and each
// attempt starts from scratch.
func (x *underWay) next(generation uint64, now time.Duration) {
	if x.slow {
		x.patience = min(2*x.patience, mostPatience)
	}
	x.generation, x.since, x.slow = generation, now, false
}

// slowFor is how long a node on which a new replica did not catch up remains the shard's last
// choice, as a multiple of the catch-up timeout.
const slowFor = 12

// noteProgress tracks how long a shard's membership takes to reach its layout. A new replica may
// block that forever, as when the owner cannot reach its node although others can. Another node
// then gets the replica, with twice the time, because the first node may only have been slow.
func (p *planner) noteProgress(s int, generation uint64, said *wire.Identity, shard *place.Shard) {
	n := p.o.l.g.n
	// The last variable names the node that is overdue now, if any.
	now, x, late := n.env.Clock.Now(), p.changes[s], ""
	switch {
	case x == nil:
		x = &underWay{generation: generation, since: now, patience: n.c.ReplaceAfter}
		p.changes[s] = x
	case x.generation != generation:
		x.next(generation, now)
	case shard.Busy:
		node := said.GetBehind()
		gone, away := p.absent[node]
		// Other moves and draining nodes must not wait for an absent node.
		away = away && now-gone.since >= seasoned
		shard.Stuck = away || now-x.since >= n.c.ReplaceAfter
		if slices.Contains(shard.Nodes, node) && (now-x.since >= x.patience || away && slices.ContainsFunc(said.GetVoters(), p.drains)) {
			late, x.slow = node, true
			if p.slow[s] == nil {
				p.slow[s] = map[string]time.Duration{}
			}
			p.slow[s][late] = now + slowFor*x.patience
			// The same node should also get more time when it is tried again.
			x.keeps = now + 2*slowFor*x.patience
		}
	}
	if shard.Busy {
		shard.Voters = said.GetVoters()
	}
	for node, until := range p.slow[s] {
		switch {
		case now >= until:
			delete(p.slow[s], node)
		case node == late || !slices.Contains(shard.Nodes, node):
			// Other nodes in the layout are getting a second chance or have already caught up.
			shard.Slow = append(shard.Slow, node)
		}
	}
	if !shard.Busy && now >= x.keeps { // Whatever delayed the last replicas is long over.
		x.patience = n.c.ReplaceAfter
	}
}

// drains reports whether a node is leaving permanently or is configured to keep no replicas.
func (p *planner) drains(id string) bool {
	m, ok := p.o.l.g.n.net.gossip.Member(id)
	return ok && (m.Drains || m.NoReplicas)
}
