package fitness

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/timing"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/cluster/pace"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
)

const (
	// The monitor wakes every beat to check the pings of gossip, and judges once in each round.
	// By default the process wakes at these moments anyway.
	beat  = 200 * time.Millisecond
	round = time.Second
	// probeFor is how long the peers are probed after the last sign of trouble.
	probeFor = 20 * time.Second
)

// A Monitor collects the evidence about this node and gossips the verdict. It is safe for
// concurrent use.
type Monitor struct {
	// Work supplies the reason of that name.
	Work *work.Monitor

	rt           *base.Runtime
	peers        *peer.Client
	store        *disk.Store
	pace         *pace.Monitor
	pingInterval time.Duration // of gossip
	verdict      atomic.Uint32
	fitForShards atomic.Bool // see membership.Record

	mu         sync.Mutex // guards the fields below
	judge      judge
	started    time.Time
	promptPing time.Time // when a peer last answered gossip promptly
	suspected  time.Time // the last sign of trouble
	chosen     []string  // the peers to probe
	chosenAt   time.Time
	expired    uint64 // leases that have been recorded
}

// New returns the monitor of a node whose gossip pings a peer at the given interval.
func New(rt *base.Runtime, peers *peer.Client, store *disk.Store, pace *pace.Monitor, pingInterval time.Duration) *Monitor {
	return &Monitor{
		Work: work.New(rt, peers),
		rt:   rt, peers: peers, store: store, pace: pace, pingInterval: pingInterval, started: time.Now(),
		judge: judge{limits: limitsFor(rt.Timing().Election), links: map[string]*probedLink{}},
	}
}

// probeStretch is timing.Traffic.ProbeStretch for a node without replicas. The few nodes with replicas judge
// themselves in the same way in a cluster of any size.
func (m *Monitor) probeStretch() int {
	if !m.rt.Config.NoReplicas {
		return 1
	}
	return m.rt.Timing().ProbeStretch
}

// Verdict returns why this node is unfit, or Fit.
func (m *Monitor) Verdict() Reason { return Reason(m.verdict.Load()) }

// UnfitForShards reports whether shards should avoid this node.
func (m *Monitor) UnfitForShards() bool { return m.Verdict().concernsShards(m.fitForShards.Load()) }

// Pinged records that a peer has answered gossip. The limit is well below that of a symptom, so
// that peers that are nearly as slow as this node measure their links too.
func (m *Monitor) Pinged(rtt time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if rtt < m.judge.limits.slow/margin {
		m.promptPing = time.Now()
	}
}

// Run judges the node until ctx ends. Call it once the node belongs to a cluster. The function
// damaged reports whether damage has been found on the node.
func (m *Monitor) Run(ctx context.Context, damaged func() bool) {
	m.mu.Lock()
	// Gossip begins to ping after a random delay.
	m.promptPing = time.Now().Add(m.pingInterval)
	if m.rt.ID.Incarnation > 3 { // Only the peers know whether the earlier processes crashed.
		m.suspected = time.Now()
	}
	m.mu.Unlock()
	t := env.NewBeat(m.rt.Clock, beat)
	defer t.Stop()
	probed := false
	for judged := time.Now(); ; {
		select {
		case <-t.C:
			t.Ticked()
		case <-ctx.Done():
			return
		}
		now := time.Now()
		began := m.checkPings(now)
		if now.Sub(judged) < round-beat/2 && !began {
			continue
		}
		// A large cluster skips every second round, because an overload makes all nodes probe at once.
		probed = m.endRound(now) && (!probed || m.probeStretch() <= 2)
		if probed {
			m.pace.Suspect()
			m.probeAll(ctx)
		}
		judged = now
		m.publish(now, damaged())
	}
}

// checkPings suspects trouble if two pings of gossip in a row were late or lost. In a small cluster,
// memberlist skips single pings by itself. checkPings reports whether the suspicion is new.
func (m *Monitor) checkPings(now time.Time) (began bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.promptPing) > time.Duration(m.rt.Timing().ProbeStretch)*m.pingInterval*5/2 {
		began, m.suspected = now.Sub(m.suspected) >= probeFor, now
	}
	return began
}

// endRound records the local evidence of a round. It reports whether the peers should be probed.
func (m *Monitor) endRound(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	j := &m.judge
	record := func(d *delays, took time.Duration) {
		d.add(now, took)
		if took >= j.limits.slow {
			m.suspected = now
		}
	}
	record(&j.pauses, m.pace.Pauses.Take())
	if m.peers.Renewals.Take() >= j.limits.slow/margin { // Gossip's pings miss a fault of TCP alone.
		m.suspected = now
	}
	if expired := m.rt.Stats.LeasesExpired.Load(); expired != m.expired {
		m.expired = expired
		record(&j.leases, j.limits.expiry())
	}
	if !m.rt.Config.NoReplicas { // Otherwise no work depends on the disk.
		if took := m.pace.Syncs.Take(); took > 0 {
			record(&j.disk, took)
		}
		j.fullSince = m.store.LowSince()
		if !j.fullSince.IsZero() {
			m.suspected = now
		}
	}
	sick := m.Verdict() != Fit && m.Verdict() != Work && m.Verdict() != Damage
	return sick || now.Sub(m.suspected) < probeFor
}

// publish decides, and gossips the verdict if it has changed. After a failure, the next round tries
// again.
func (m *Monitor) publish(now time.Time, damaged bool) {
	m.mu.Lock()
	m.judge.extraMargin = margin * time.Duration(m.probeStretch()-1)
	m.judge.setLimits(limitsFor(m.rt.Timing().Election))
	verdict := m.judge.decide(now)
	m.mu.Unlock()
	if verdict.Slow() && m.pace.Own().Cause == timing.Busy { // The run queue delays every measurement.
		verdict = Busy
	}
	if damaged && !verdict.Slow() {
		verdict = Damage
	}
	if verdict == Fit && m.Work.Unfit() {
		verdict = Work
	}
	fitForShards := verdict == Work && !m.Work.Restriction(work.Shards).Unfit
	if verdict == m.Verdict() && fitForShards == m.fitForShards.Load() {
		return
	}
	if err := m.peers.Gossip.Update(func(r *membership.Record) { r.Unfit, r.FitForShards = uint8(verdict), fitForShards }); err != nil {
		m.rt.Log.Debug("cannot announce the node's fitness by gossip", "err", err)
		return
	}
	m.fitForShards.Store(fitForShards)
	m.verdict.Store(uint32(verdict))
}
