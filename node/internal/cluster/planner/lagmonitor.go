package planner

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// LagTopic is the topic of Node.Ask under which an owner tells a node that it lags.
const LagTopic = "oarlock/lag"

const (
	// lagNoticeAfter is how long a live node lags before an owner tells that node. A burst of writes
	// must not make a node unready.
	lagNoticeAfter = 10 * time.Second
	// lagWarningAfter is how long a live node lags before an owner logs a warning. A restarted node
	// normally catches up sooner.
	lagWarningAfter = 30 * time.Second
)

// A LagMonitor reports the lagging voters of this node's shards to the planner and to those voters'
// nodes. Neither needs to poll, so a healthy cluster sends nothing.
type LagMonitor struct {
	rt    *base.Runtime
	peers *peer.Client

	noticeEnd    atomic.Int64 // when the latest notice to this node expires, as time since boot
	followersLag atomic.Bool  // a voter of one of this node's shards lags
}

// NewLagMonitor returns a monitor. Register its Answer method under LagTopic.
func NewLagMonitor(rt *base.Runtime, peers *peer.Client) *LagMonitor {
	return &LagMonitor{rt: rt, peers: peers}
}

// Answer accepts an owner's notice that this node lags. The notice outlasts the owner's next round.
func (m *LagMonitor) Answer(context.Context, string, []byte) ([]byte, error) {
	m.noticeEnd.Store(int64(m.rt.Clock.Now() + 2*Interval + m.rt.AttemptTimeout()))
	return nil, nil
}

// Check returns an error while an owner says that this node lags. It returns nil if this node's own
// followers lag too, because an overload must not make all nodes unready.
func (m *LagMonitor) Check() error {
	if m.rt.Clock.Now() < time.Duration(m.noticeEnd.Load()) && !m.followersLag.Load() {
		return errors.New("a shard's owner reports that this node does not follow the log")
	}
	return nil
}

// Run sends the reports until ctx ends.
func (m *LagMonitor) Run(ctx context.Context, routers *router.Set) {
	beat := env.NewBeat(m.rt.Clock, Interval)
	defer beat.Stop()
	since, warned := map[string]time.Duration{}, map[string]bool{}
	for beat.Wait(ctx) {
		shards, nodes := laggingHere(m.peers, routers)
		m.followersLag.Store(len(nodes) > 0)
		now := m.rt.Clock.Now()
		peer.TrackSince(since, nodes, now)
		maps.DeleteFunc(warned, func(id string, _ bool) bool { return !nodes[id] })
		var notify []string
		for id, began := range since {
			if now-began >= lagNoticeAfter {
				notify = append(notify, id)
			}
			if now-began >= lagWarningAfter && !warned[id] {
				warned[id] = true
				m.rt.Log.Warn("a peer is alive but does not follow the log: check its TCP connections, its disk and its log", "peer", m.peers.Name(id))
			}
		}
		if len(shards) > 0 {
			m.report(ctx, routers.Routers[0], shards, notify)
		}
	}
}

// report names the shards to the planner, and sends a notice to each of the nodes. It ignores errors,
// because the next round repeats everything.
func (m *LagMonitor) report(ctx context.Context, system *router.Router, shards []uint32, nodes []string) {
	ctx, cancel := context.WithTimeout(ctx, m.rt.AttemptTimeout())
	defer cancel()
	var wg sync.WaitGroup
	for _, id := range nodes {
		notice := &wire.AskRequest{Header: m.peers.Header(), To: id, Topic: []byte(LagTopic)}
		wg.Go(func() { _ = m.peers.Call(ctx, id, wire.MethodAsk, notice, &wire.AskReply{}) }) // Stops with ctx.
	}
	q := &wire.OwnerRequest{Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{LaggingShards: shards}}}
	_, _, _ = system.Ask(ctx, "report lag", q)
	wg.Wait()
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
