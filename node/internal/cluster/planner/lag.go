package planner

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// lagHistory is what the planner knows about voters that lag although their nodes are up.
type lagHistory struct {
	reported sync.Map // has the number of each shard that was reported since the last survey
	// since holds, by shard, when each node began to lag. Planner.mu guards it.
	since []map[string]time.Duration
}

// surveyLag adds the lagging voters to the shards and their reports. A voter that has lagged for as long
// as a new replica may take to catch up is replaced like such a replica.
func (p *Planner) surveyLag(ctx context.Context, shards []place.Shard, reports []*wire.Identity) {
	p.refreshLag(ctx, len(shards))
	now := p.rt.Clock.Now()
	for s, since := range p.lag.since {
		shard := &shards[s]
		shard.Lagging = slices.Sorted(maps.Keys(since))
		if reports[s] != nil {
			reports[s].Lagging = shard.Lagging
		}
		for _, id := range shard.Lagging {
			overdue := now-since[id] >= p.progress[s].catchUpTimeout
			if overdue && !shard.Busy && slices.Contains(shard.Nodes, id) {
				p.markSlow(s, id)
				shard.Slow = append(shard.Slow, id)
			}
		}
	}
}

// refreshLag asks the owners of the shards that were reported or are known to have lagging voters.
func (p *Planner) refreshLag(ctx context.Context, shards int) {
	for len(p.lag.since) < shards {
		p.lag.since = append(p.lag.since, map[string]time.Duration{})
	}
	// Callers of Plan queue behind the survey, and wait for only one attempt.
	ctx, cancel := context.WithTimeout(ctx, p.rt.AttemptTimeout()/2)
	defer cancel()
	var wg sync.WaitGroup
	for s, since := range p.lag.since {
		maps.DeleteFunc(since, func(id string, _ time.Duration) bool { return !p.isUp(id) })
		if _, reported := p.lag.reported.LoadAndDelete(s); !reported && len(since) == 0 {
			continue
		}
		wg.Go(func() { // Stops when the owner answers or ctx ends.
			report, err := p.routers.Routers[s].Identify(ctx, 0)
			if err != nil || report.GetRecent() {
				return
			}
			lagging := map[string]bool{}
			for _, id := range report.GetLagging() {
				lagging[id] = p.isUp(id)
			}
			peer.TrackSince(since, lagging, p.rt.Clock.Now())
		})
	}
	wg.Wait()
}

// isUp reports whether a node is not absent. Absences have their own records.
func (p *Planner) isUp(id string) bool {
	m, known := p.peers.Gossip.Member(id)
	return known && peer.Up(m) && !m.Stalled
}
