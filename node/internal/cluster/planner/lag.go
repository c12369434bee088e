package planner

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// lagWarningAfter is how long a live node lags before an owner logs a warning. A restarted node
// normally catches up sooner.
const lagWarningAfter = 30 * time.Second

// ReportLag tells the planner which of this node's shards have lagging voters on live nodes, until ctx
// ends. The planner therefore need not poll, and a healthy cluster sends nothing.
func ReportLag(ctx context.Context, rt *base.Runtime, peers *peer.Client, routers *router.Set) {
	beat := env.NewBeat(rt.Clock, Interval)
	defer beat.Stop()
	since, warned := map[string]time.Duration{}, map[string]bool{}
	for beat.Wait(ctx) {
		shards, nodes := laggingHere(peers, routers)
		now := rt.Clock.Now()
		peer.TrackSince(since, nodes, now)
		maps.DeleteFunc(warned, func(id string, _ bool) bool { return !nodes[id] })
		for id, began := range since {
			if now-began >= lagWarningAfter && !warned[id] {
				warned[id] = true
				rt.Log.Warn("a peer is alive but does not follow the log: check its TCP connections, its disk and its log", "peer", peers.Name(id))
			}
		}
		if len(shards) > 0 {
			q := &wire.OwnerRequest{Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{LaggingShards: shards}}}
			actx, cancel := context.WithTimeout(ctx, rt.AttemptTimeout())
			_, _, _ = routers.Routers[0].Ask(actx, "report lag", q) // The next round repeats the report.
			cancel()
		}
	}
}

// laggingHere returns the owned shards in which live nodes lag, and those nodes.
func laggingHere(peers *peer.Client, routers *router.Set) (shards []uint32, nodes map[string]bool) {
	nodes = map[string]bool{}
	for s, r := range routers.Routers {
		o := r.Local.Owned()
		if o == nil || o.Recent() {
			continue
		}
		for _, id := range o.Lagging() {
			if peers.Alive(id) {
				shards, nodes[id] = append(shards, uint32(s)), true
			}
		}
	}
	return slices.Compact(shards), nodes
}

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
