package pace

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/base/timing"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/env"
)

const (
	// beat is the interval of the measurements. A longer one would miss short pauses. By default the
	// process wakes at these moments anyway.
	beat = 200 * time.Millisecond
	// queueWaits is how often one step of the protocol may wait in a run queue.
	queueWaits = 4
	// slowStart is how long a node may be without a cluster before that is a sign of trouble.
	slowStart = 2 * time.Second
)

// A Monitor measures the delays of a node and sets its timeouts. It is safe for concurrent use.
type Monitor struct {
	// Pauses and Syncs pass the measurements on to package fitness.
	Pauses, Syncs syncx.Longest

	rt       *base.Runtime
	peers    *peer.Client
	syncs    *syncx.Longest
	groups   func() [][]string
	runQueue atomic.Int64
	own      atomic.Uint32 // the code of this node's delay

	mu sync.Mutex // guards the fields below
	evidence
	suspected time.Time // the last sign of trouble on this node
	alerted   time.Time // the last sign of trouble on any node
	pools     map[string]func() []string
}

// New returns the monitor of a node. syncs times the node's disk. groups returns the nodes of each
// shard's replicas, or nil while the node has no cluster.
func New(rt *base.Runtime, peers *peer.Client, syncs *syncx.Longest, groups func() [][]string) *Monitor {
	return &Monitor{
		rt: rt, peers: peers, syncs: syncs, groups: groups, pools: map[string]func() []string{},
		evidence: evidence{self: rt.ID.Node, links: map[string]*pingedLink{}},
	}
}

// Own returns this node's delay, which its peers need not share.
func (m *Monitor) Own() timing.Delay { return timing.Decode(uint8(m.own.Load())) }

// RunQueue returns how long a goroutine has lately waited in the run queue.
func (m *Monitor) RunQueue() time.Duration { return time.Duration(m.runQueue.Load()) }

// Suspect reports a sign of trouble, after which the node and its peers measure their links.
func (m *Monitor) Suspect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspected, m.alerted = time.Now(), time.Now()
}

// JoinPool makes this node's sessions follow the delay that it shares with most of a pool's workers,
// until leave is called. workers returns their sorted UUIDs. It must be cheap and must not block,
// because a slow node calls it at every beat.
func (m *Monitor) JoinPool(name string, workers func() []string) (leave func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pools[name] = workers
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.pools, name)
	}
}

// TimeRunQueue measures the run queue until ctx ends. A goroutine that yields waits in the same
// global queue as a goroutine that a socket or a system call wakes. Timers bypass that queue.
func (m *Monitor) TimeRunQueue(ctx context.Context) {
	t := env.NewBeat(m.rt.Clock, beat)
	defer t.Stop()
	for previous := time.Duration(0); t.Wait(ctx); {
		began := time.Now()
		runtime.Gosched()
		waited := time.Since(began)
		lasting := min(waited, previous) // A single long wait is a pause.
		previous = waited
		m.runQueue.Store(int64(lasting))
		m.mu.Lock()
		m.queue.Add(time.Now(), lasting, queueWaits*lasting)
		m.mu.Unlock()
	}
}

// Run adapts the timeouts until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	t := env.NewBeat(m.rt.Clock, beat)
	defer t.Stop()
	var c timing.Conditions
	var gossiped <-chan struct{}
	for slept := time.Now(); t.Wait(ctx); slept = time.Now() {
		if m.peers.Cluster() == "" && m.peers.Age() > slowStart {
			m.Suspect()
		}
		now := time.Now()
		troubled := m.measure(now, now.Sub(slept)-beat)
		select {
		case <-gossiped:
		default:
			if !troubled && c == m.calm() {
				continue
			}
		}
		gossiped = m.peers.Gossip.Changed()
		next, measured := m.survey(ctx, now)
		if next != c {
			m.adapt(c, next)
			c = next
		}
		m.announce(c.Own, measured)
	}
}

// announce gossips the delays of a node with replicas, if they have changed.
func (m *Monitor) announce(own, quorum timing.Delay) {
	self := m.peers.Gossip.Self()
	if m.rt.Config.NoReplicas || self.Delay == own.Code() && self.QuorumDelay == quorum.Code() {
		return
	}
	if err := m.peers.Gossip.Update(func(r *membership.Record) { r.Delay, r.QuorumDelay = own.Code(), quorum.Code() }); err != nil {
		m.rt.Log.Debug("cannot announce the node's delay by gossip", "err", err)
	}
}

// measure records the local delays of one beat. It reports whether there is a sign of trouble.
func (m *Monitor) measure(now time.Time, paused time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Pauses.Add(paused)
	m.pauses.Add(now, paused, paused)
	if took := m.syncs.Take(); took > 0 && !m.rt.Config.NoReplicas { // No work depends on a client's disk.
		m.Syncs.Add(took)
		m.disk.Add(now, took, took)
	}
	for _, l := range m.links {
		if l.gossiped.Length > 0 { // A quorum comes to depend on a slow peer without any gossip.
			return true
		}
	}
	return now.Sub(m.alerted) < pingFor || m.ownDelay(now).Length > 0
}

// adapt applies and logs a change of the conditions.
func (m *Monitor) adapt(was, c timing.Conditions) {
	before := m.rt.Timing()
	m.rt.SetConditions(c)
	m.own.Store(uint32(c.Own.Code()))
	if c.Own.Busy() && !was.Own.Busy() {
		m.rt.Log.Warn("process is busy: its goroutines wait for a processor", "run_queue", m.RunQueue().Truncate(time.Millisecond), "gomaxprocs", runtime.GOMAXPROCS(0))
	}
	t := m.rt.Timing()
	level, text := hclog.Info, "timeouts are lowered"
	switch {
	case t.SessionTTL > before.SessionTTL && t.Shared.Length == 0:
		text = "sessions are lengthened, because this node of a large cluster lacks CPU time"
	case t.Election > before.Election || t.SessionTTL > before.SessionTTL:
		level, text = hclog.Warn, "timeouts are raised, because most nodes are slow"
	case t.Election < before.Election || t.SessionTTL < before.SessionTTL:
	case t.Failover != before.Failover:
		text = "the estimate of the failover time has changed"
	default:
		return
	}
	m.rt.Log.Log(level, text, "cause", t.Shared.Cause.String(), "failover", t.Failover, "lease", t.Lease, "session_ttl", t.SessionTTL)
}
