package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
)

// Shutdown stops the node gracefully. It hands over all of its shards concurrently, ends its
// sessions, announces that it is leaving, and closes the node. This takes about a second if the
// callbacks return promptly. If ctx ends first, the remaining steps are cut short and the error
// includes the cause of ctx. The node is closed in every case.
//
// The callbacks of [Node.Own], [Shard.Lead] and [Shard.RunOnce] get [Config.DrainTimeout] to
// return. If a callback of Own takes longer, the error says so, and its shard has to wait for the
// lease to expire. Do not call Shutdown from one of these callbacks or from a handler of
// [Node.Forward]: Shutdown would wait for its own caller, up to DrainTimeout.
//
// Shutdown does not wait for work under a [Lock], a [Permit], a [Leadership] from [Shard.Campaign]
// or an [Ownership] from [Shard.Owned], so finish that work first. Anything still held becomes
// available to others at once, or after its [LockOptions.Grace].
//
// A shard that does not answer gets at least two election timeouts to record these releases. While
// a majority of its replicas appears to be alive, it gets up to [Config.RequestTimeout] or 10 s,
// whichever is longer, but at most half of the time left in ctx. After that a warning is logged,
// and what the node held in that shard is released when its session expires.
//
// With [Config.Ephemeral], Shutdown first drains the node; see [Node.Drain]. Draining takes at most
// two thirds of the time left in ctx, or twice DrainTimeout if ctx has no deadline. If replicas
// remain after that, the error says so. They are lost with the directory and must be re-replicated
// on other nodes before the next node stops.
func (n *Node) Shutdown(ctx context.Context) error {
	var err error
	if n.c.Ephemeral && n.cluster.Load() != nil {
		err = n.drainFirst(ctx)
	}
	if !n.life.calls.enter() {
		return errors.Join(err, n.Close())
	}
	err = errors.Join(err, n.retire(ctx))
	n.life.calls.leave()
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = errors.Join(err, cause)
	}
	return errors.Join(err, n.Close())
}

// retire gives up everything that this node has in the cluster except its replicas, and announces
// that it is leaving. Callbacks get Config.DrainTimeout to return.
func (n *Node) retire(ctx context.Context) error {
	ctx, end := n.watching(ctx) // Close cuts this short.
	defer end()
	if err := n.net.gossip.Update(func(r *membership.Record) { r.Leaves = true }); err != nil {
		n.aside().Debug("cannot tell the others that this node leaves", "err", err)
	}
	n.leading.close()
	var drained sync.WaitGroup
	// Stops within the drain timeout or when ctx ends.
	drained.Go(func() { n.leading.drain(ctx, n.c.DrainTimeout) })
	err := n.handOverAll(ctx)
	drained.Wait()
	n.endSessions(ctx)
	n.leave(ctx)
	return err
}

// endSessions ends this node's sessions in the log, so that what they held is released at once. The
// exceptions are sessions under which a callback still runs, and locks in use that have a Grace.
func (n *Node) endSessions(ctx context.Context) {
	cl := n.cluster.Load()
	if cl == nil {
		return
	}
	n.life.retired.Store(true)
	p := n.newParting(ctx)
	var wg sync.WaitGroup
	for _, g := range cl.groups {
		// Stops when the sessions have ended in the log, at the shutdown deadline, or when ctx
		// ends.
		wg.Go(func() { g.endSessions(ctx, p) })
	}
	wg.Wait()
}

func (g *group) endSessions(ctx context.Context, p parting) {
	n := g.n
	ctx, cancel := context.WithCancelCause(ctx)
	var ends, watch sync.WaitGroup
	watch.Go(func() { // Stops at the shutdown deadline or when ctx ends.
		for p.waitsFor(g) && sleep(ctx, lastPause) {
		}
		cancel(context.DeadlineExceeded)
	})
	var warn sync.Once // There may be thousands of sessions.
	for _, x := range g.sessions.live() {
		if n.leading.busy(x) {
			n.logAside(func() { n.log.Warn("callback still runs: its session runs out", "shard", g.id) })
			continue
		}
		ends.Go(func() { // Stops when the session has ended in the log or ctx ends.
			if err := x.abandon(ctx); err != nil {
				warn.Do(func() {
					n.aside().Warn("shard did not answer: this node's sessions run out", "shard", g.id, "err", err)
				})
			}
		})
	}
	ends.Wait()
	if left := g.awaitReturns(ctx); left > 0 { // Also wait for releases that were started just before.
		n.aside().Warn("releases were not answered: their sessions run out", "shard", g.id, "count", left)
	}
	cancel(nil)
	watch.Wait()
}

// awaitReturns waits until no background release is in progress or ctx ends. It returns the number
// still in progress.
func (g *group) awaitReturns(ctx context.Context) int64 {
	for g.returns.Load() > 0 && sleep(ctx, firstPause) {
	}
	return g.returns.Load()
}

// parting bounds how long a leaving node waits for shards to record its releases. There are two
// deadlines. An election or a few lost packets can outlast the earlier one. But when all nodes shut
// down, the last ones would wait for the later one in vain.
type parting struct{ least, most time.Time }

func (n *Node) newParting(ctx context.Context) parting {
	now, most := time.Now(), n.ampleTime()
	if end, ok := ctx.Deadline(); ok {
		most = min(most, end.Sub(now)/2) // Leave time to announce that the node is leaving.
	}
	return parting{least: now.Add(2 * n.c.ElectionTimeout), most: now.Add(most)}
}

// waitsFor reports whether it is still worth waiting for the shard.
func (p parting) waitsFor(g *group) bool {
	now := time.Now()
	return now.Before(p.least) || now.Before(p.most) && g.mayAnswer()
}

// mayAnswer reports whether, according to gossip, a majority of the shard's replicas is alive and
// one of them is staying and can own it. Leaving nodes vote until they are closed. Suspect nodes
// count as alive, because whatever delays an answer also makes nodes suspect.
func (g *group) mayAnswer() bool {
	alive, stays := 0, false
	// During a move, this node does not know which of the replicas vote.
	for _, r := range g.present() {
		if m, ok := g.n.net.gossip.Member(r.GetNode()); ok && m.State <= membership.Suspect {
			alive++
			stays = stays || !m.Leaves
		}
	}
	return stays && alive > len(g.replicas())/2
}
