package planner

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// layoutProgress tracks the progress of a shard's membership toward its layout.
type layoutProgress struct {
	generation     uint64
	since          time.Duration
	catchUpTimeout time.Duration // how long new replicas may take to catch up
	// Until this time, a raised catch-up timeout is kept even though the shard matches its layout.
	keepTimeoutUntil time.Duration
	slow             bool // whether a new replica has exceeded the timeout
}

// reset records a new layout. If a new replica took too long, the next ones get twice the time,
// even if the shard went back to its old replicas in between. There may be much data to copy, and
// each attempt starts from scratch.
func (x *layoutProgress) reset(generation uint64, now time.Duration) {
	if x.slow {
		x.catchUpTimeout = syncx.Backoff(x.catchUpTimeout, 0, maxCatchUpTimeout)
	}
	x.generation, x.since, x.slow = generation, now, false
}

// slowNodePenaltyFactor is how long a node on which a new replica did not catch up remains the
// shard's last choice, as a multiple of the catch-up timeout.
const slowNodePenaltyFactor = 12

// trackProgress tracks how long a shard's membership takes to reach its layout. A new replica may
// block that forever, as when the owner cannot reach its node although others can. Another node
// then gets the replica, with twice the time, because the first node may only have been slow.
func (p *Planner) trackProgress(s int, generation uint64, report *wire.Identity, shard *place.Shard) {
	// late will name the node whose replica is overdue, if any.
	now, x, late := p.rt.Clock.Now(), p.progress[s], ""
	switch {
	case x == nil:
		x = &layoutProgress{generation: generation, since: now, catchUpTimeout: p.rt.Config.ReplaceAfter}
		p.progress[s] = x
	case x.generation != generation:
		x.reset(generation, now)
	case shard.Busy:
		node := report.GetBehind()
		gone, away := p.absent[node]
		// Other moves and draining nodes must not wait for an absent node.
		away = away && now-gone.since >= minUptimeForRebalance
		shard.Stuck = away || now-x.since >= p.rt.Config.ReplaceAfter
		assigned := slices.Contains(shard.Nodes, node)
		timedOut := now-x.since >= x.catchUpTimeout
		blocksDrain := func() bool { return away && slices.ContainsFunc(report.GetVoters(), p.isDraining) }
		if assigned && (timedOut || blocksDrain()) {
			late, x.slow = node, true
			p.markSlow(s, late)
			// The same node should also get more time when it is tried again.
			x.keepTimeoutUntil = now + 2*slowNodePenaltyFactor*x.catchUpTimeout
		}
	}
	if shard.Busy {
		shard.Voters = report.GetVoters()
	}
	for node, until := range p.slowNodes[s] {
		switch {
		case now >= until:
			delete(p.slowNodes[s], node)
		case node == late || !slices.Contains(shard.Nodes, node):
			// Other nodes in the layout are getting a second chance or have already caught up.
			shard.Slow = append(shard.Slow, node)
		}
	}
	if !shard.Busy && now >= x.keepTimeoutUntil { // Whatever delayed the last replicas is long over.
		x.catchUpTimeout = p.rt.Config.ReplaceAfter
	}
}

// markSlow makes a node the shard's last choice for a while.
func (p *Planner) markSlow(s int, node string) {
	if p.slowNodes[s] == nil {
		p.slowNodes[s] = map[string]time.Duration{}
	}
	p.slowNodes[s][node] = p.rt.Clock.Now() + slowNodePenaltyFactor*p.progress[s].catchUpTimeout
}

// isDraining reports whether a node is leaving permanently or is configured to keep no replicas.
func (p *Planner) isDraining(id string) bool {
	m, ok := p.peers.Gossip.Member(id)
	return ok && (m.Drains || m.NoReplicas)
}
