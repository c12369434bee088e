package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// Shutdown ends the sessions in the log, except those under which a callback still runs.
func (m *Manager) Shutdown(ctx context.Context, p ShutdownDeadline) {
	ctx, cancel := context.WithCancelCause(ctx)
	var ends, watch sync.WaitGroup
	watch.Go(func() { // Stops at the shutdown deadline or when ctx ends.
		for p.shouldWait(m) && syncx.Sleep(ctx, base.MaxPause) {
		}
		cancel(context.DeadlineExceeded)
	})
	var warn sync.Once // There may be thousands of sessions.
	for _, x := range m.live() {
		if m.callbacks.usesSession(x) {
			m.rt.Log.Warn("callback is still running: its session is left to expire", "shard", m.shard)
			continue
		}
		ends.Go(func() { // Stops when the session has ended in the log or ctx ends.
			if err := x.abandon(ctx); err != nil {
				warn.Do(func() {
					m.rt.Log.Warn("shard did not answer: this node's sessions are left to expire", "shard", m.shard, "err", err)
				})
			}
		})
	}
	ends.Wait()
	if left := m.awaitReleases(ctx); left > 0 { // Also wait for releases that were started just before.
		m.rt.Log.Warn("releases were not answered: their sessions are left to expire", "shard", m.shard, "count", left)
	}
	cancel(nil)
	watch.Wait()
}

// awaitReleases waits until no background release is in progress or ctx ends. It returns the number
// still in progress.
func (m *Manager) awaitReleases(ctx context.Context) int64 {
	for m.releases.Load() > 0 && syncx.Sleep(ctx, base.FirstPause) {
	}
	return m.releases.Load()
}

// ShutdownDeadline bounds how long a leaving node waits for shards to record its releases. There
// are two deadlines. An election or a few lost packets can outlast the earlier one. But when all
// nodes shut down, the last ones would wait for the later one in vain.
type ShutdownDeadline struct{ earliest, latest time.Time }

// NewShutdownDeadline returns the deadline for a shutdown that begins now.
func NewShutdownDeadline(ctx context.Context, rt *base.Runtime) ShutdownDeadline {
	now, most := time.Now(), rt.MaxAttemptTimeout()
	least := 2 * rt.Timing().Election
	if end, ok := ctx.Deadline(); ok {
		most = min(most, end.Sub(now)/2) // Leave time to announce that the node is leaving.
		least = max(min(least, most), 2*rt.Config.ElectionTimeout)
	}
	return ShutdownDeadline{earliest: now.Add(least), latest: now.Add(most)}
}

// shouldWait reports whether it is still worth waiting for the shard.
func (p ShutdownDeadline) shouldWait(m *Manager) bool {
	now := time.Now()
	return now.Before(p.earliest) || now.Before(p.latest) && m.quorumLikely()
}

// quorumLikely reports whether, according to gossip, a majority of the shard's replicas is alive
// and one of them is staying and can own it. Leaving nodes vote until they are closed. Suspect
// nodes count as alive, because whatever delays an answer also makes nodes suspect.
func (m *Manager) quorumLikely() bool {
	alive, stays := 0, false
	// During a move, this node does not know which of the replicas vote.
	for _, r := range m.router.Local.Present() {
		if x, ok := m.peers.Gossip.Member(r.GetNode()); ok && peer.Up(x) {
			alive++
			stays = stays || !x.Leaves
		}
	}
	return stays && alive > len(m.router.Local.Replicas())/2
}

// EndFormer ends the sessions of this node's earlier incarnations, from firstOnBoot on.
func (m *Manager) EndFormer(ctx context.Context, firstOnBoot uint64) {
	began := time.Now()
	op := &fsmpb.Op{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{Node: m.rt.ID.Node, Incarnation: m.rt.ID.Incarnation, Since: firstOnBoot}}}
	for ctx.Err() == nil {
		actx, cancel := context.WithTimeout(ctx, m.rt.MaxAttemptTimeout())
		res, err := m.router.Commit(actx, "end former sessions", op)
		cancel()
		if err == nil && !slices.Contains(res.GetExists(), true) { // No sessions are left.
			m.rt.Log.Debug("ended sessions of former incarnations", "shard", m.shard, "took", time.Since(began))
			return
		}
	}
}
