package node

import (
	"context"
	"errors"
	"sync"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/client/session"
)

// Shutdown stops the node gracefully. It hands over all of its shards concurrently, ends its
// sessions, announces that it is leaving, and closes the node. This takes about a second if the
// callbacks return promptly. If ctx ends first, the remaining steps are cut short and the error
// includes the cause of ctx. The node is closed in every case.
//
// The functions registered with [Node.OnShutdown] run first. Pools hand their partitions over there.
//
// The callbacks of [Node.Own], [Shard.Lead] and [Shard.RunOnce] get [Config.DrainTimeout] to
// return. If a callback of Own takes longer, the error says so, and its shard has to wait for the
// lease to expire. Do not call Shutdown from one of these callbacks or from a handler of
// [Node.Forward]: Shutdown would wait for its own caller, up to DrainTimeout.
//
// The calls of package node/call that this node has begun get two election timeouts to reach an
// owner, and then DrainTimeout for their replies.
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
	err := n.runShutdownHooks(ctx)
	if n.cfg.Ephemeral && n.joining.Load() {
		err = errors.Join(err, n.drainBeforeShutdown(ctx))
	}
	if !n.rt.Calls.Enter() {
		return errors.Join(err, n.Close())
	}
	err = errors.Join(err, n.retire(ctx))
	n.rt.Calls.Leave()
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = errors.Join(err, cause)
	}
	return errors.Join(err, n.Close())
}

// retire gives up everything that this node has in the cluster except its replicas, and announces
// that it is leaving. Callbacks get Config.DrainTimeout to return.
func (n *Node) retire(ctx context.Context) error {
	ctx, end := n.rt.Bind(ctx) // Close cuts this short.
	defer end()
	if err := n.peers.Gossip.Update(func(r *membership.Record) { r.Leaves = true }); err != nil {
		n.rt.Log.Debug("cannot announce that this node is leaving", "err", err)
	}
	n.callbacks.Close()
	var drained sync.WaitGroup
	// Stops within the drain timeout or when ctx ends.
	drained.Go(func() { n.callbacks.Drain(ctx, n.cfg.DrainTimeout) })
	drained.Go(func() { n.forwards.PrepareToClose(ctx) }) // Stops within one attempt's timeout.
	var err error
	if cl := n.cluster.Load(); cl != nil {
		err = cl.shards.HandOverAll(ctx, cl.balancer.Successor)
	}
	drainCalls := n.calls.StopServing()
	drained.Wait()
	n.endSessions(ctx)
	n.leaveGossip(ctx)
	drainCalls(ctx)
	return err
}

// endSessions ends this node's sessions in the log, so that what they held is released at once. The
// exceptions are sessions under which a callback still runs, and locks in use that have a Grace.
func (n *Node) endSessions(ctx context.Context) {
	cl := n.cluster.Load()
	if cl == nil {
		return
	}
	n.rt.Retired.Store(true)
	p := session.NewShutdownDeadline(ctx, n.rt)
	var wg sync.WaitGroup
	for _, g := range cl.parts {
		// Stops when the sessions have ended in the log, at the shutdown deadline, or when ctx
		// ends.
		wg.Go(func() { g.sessions.Shutdown(ctx, p) })
	}
	wg.Wait()
}
