package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
)

// Shutdown stops the node gracefully: it hands its shards over, all at once, ends its sessions, tells the others that it leaves and
// closes. The callbacks of Own, Lead and RunOnce get Config.DrainTimeout; if one of Own needs longer the error says so, and its shard waits for the
// lease to run out. It takes about a second if they return at once. When ctx ends first, the rest is cut short and its cause is part of the error; the
// node is closed in any case. With Config.Ephemeral it drains first, see Drain, for at most two thirds of the time that ctx leaves, or twice
// Config.DrainTimeout if ctx has no deadline. If replicas are left then, the error says so: they are lost with the directory, and must be made anew on other nodes
// before the next one ends.
//
// Nothing waits for the work under a Lock, a Permit, a Leadership of Campaign or an Ownership of Shard.Owned: end it first. What is still held is free for others at once, or after its
// LockOptions.Grace. A shard that does not answer gets at least two election timeouts to hear of that; while a majority of its replicas seems alive it gets up to Config.RequestTimeout
// or 10 s, whichever is more, within half the time that ctx leaves. After that a warning is logged, and what was held there is free when its session runs out.
//
// Do not call it from a callback of Own, Lead or RunOnce, or a handler of Forward: it would wait for that one, up to Config.DrainTimeout.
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

// retire gives away all that this node has in the cluster but its replicas, and tells the others that it leaves. The callbacks get Config.DrainTimeout.
func (n *Node) retire(ctx context.Context) error {
	ctx, end := n.watching(ctx) // Close cuts it short
	defer end()
	if err := n.net.gossip.Update(func(r *membership.Record) { r.Leaves = true }); err != nil {
		n.aside().Debug("cannot tell the others that this node leaves", "err", err)
	}
	n.leading.close()
	var drained sync.WaitGroup
	drained.Go(func() { n.leading.drain(ctx, n.c.DrainTimeout) }) // stops within the drain timeout and ctx
	err := n.handOverAll(ctx)
	drained.Wait()
	n.endSessions(ctx)
	n.leave(ctx)
	return err
}

// endSessions ends this node's sessions in the log, so that what they held is free at once, but for those under which a callback still runs, and locks in use that have a Grace.
func (n *Node) endSessions(ctx context.Context) {
	cl := n.cluster.Load()
	if cl == nil {
		return
	}
	n.life.retired.Store(true)
	p := n.newParting(ctx)
	var wg sync.WaitGroup
	for _, g := range cl.groups {
		wg.Go(func() { g.endSessions(ctx, p) }) // stops when they have ended in the log, with p, or with ctx
	}
	wg.Wait()
}

func (g *group) endSessions(ctx context.Context, p parting) {
	n := g.n
	ctx, cancel := context.WithCancelCause(ctx)
	var ends, watch sync.WaitGroup
	watch.Go(func() { // stops with p or ctx
		for p.waitsFor(g) && sleep(ctx, lastPause) {
		}
		cancel(context.DeadlineExceeded)
	})
	var warn sync.Once // there may be thousands
	for _, x := range g.sessions.live() {
		if n.leading.busy(x) {
			n.logAside(func() { n.log.Warn("callback still runs: its session runs out", "shard", g.id) })
			continue
		}
		ends.Go(func() { // stops when the session's end is in the log, or with ctx
			if err := x.abandon(ctx); err != nil {
				warn.Do(func() {
					n.aside().Warn("shard did not answer: this node's sessions run out", "shard", g.id, "err", err)
				})
			}
		})
	}
	ends.Wait()
	if left := g.awaitReturns(ctx); left > 0 { // what was given back a moment ago is to be free as well
		n.aside().Warn("releases were not answered: their sessions run out", "shard", g.id, "count", left)
	}
	cancel(nil)
	watch.Wait()
}

// awaitReturns waits until nothing is being given back in the background, or until ctx ends. It says how much still is.
func (g *group) awaitReturns(ctx context.Context) int64 {
	for g.returns.Load() > 0 && sleep(ctx, firstPause) {
	}
	return g.returns.Load()
}

// A parting is how long a node that leaves waits for shards to hear what it gives back. An election, or a few lost packets, outlast the least time; and where all nodes
// are shut down, the last ones would wait for the most in vain.
type parting struct{ least, most time.Time }

func (n *Node) newParting(ctx context.Context) parting {
	now, most := time.Now(), n.ampleTime()
	if end, ok := ctx.Deadline(); ok {
		most = min(most, end.Sub(now)/2) // the others are still to be told that it leaves
	}
	return parting{least: now.Add(2 * n.c.ElectionTimeout), most: now.Add(most)}
}

// waitsFor says whether it is still worth waiting for the shard.
func (p parting) waitsFor(g *group) bool {
	now := time.Now()
	return now.Before(p.least) || now.Before(p.most) && g.mayAnswer()
}

// mayAnswer says whether, as gossip has it, a majority of the shard's replicas is alive, and one of them stays to own it. Nodes that leave vote until they are closed.
// Suspects count: what holds an answer up makes them.
func (g *group) mayAnswer() bool {
	alive, stays := 0, false
	for _, r := range g.present() { // during a move it is not known here which of them vote
		if m, ok := g.n.net.gossip.Member(r.GetNode()); ok && m.State <= membership.Suspect {
			alive++
			stays = stays || !m.Leaves
		}
	}
	return stays && alive > len(g.replicas())/2
}
