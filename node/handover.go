package node

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// applyTime is what the other replicas get to apply the last entry, mostly the release, before one of them is asked to lead: Raft's library skips a
// campaign while an entry is committed and not applied, and then refuses to be asked again for an election timeout.
const applyTime = 20 * time.Millisecond

// transferTries is how often Raft is asked to let another replica lead.
const transferTries = 2

// handOver gives the shard to the replica to, 0 for any. It ends the callbacks and waits for them up to the drain timeout, stops
// serving, ends the lease and only then proposes the release, whatever becomes of it; then it asks Raft to let the other lead.
// The error says that callbacks still ran: then there is no release, and the next owner waits for the lease. Callbacks of a former
// ownership get the drain timeout from its end.
func (o *ownership) handOver(ctx context.Context, to uint64) error {
	n := o.l.g.n
	o.l.recess.handing.Add(1)
	defer o.l.recess.handing.Add(-1)
	o.serveOn(ctx)
	o.ttls.handOver(ctx, math.MaxInt) // there may be very many, and the shard's work goes on meanwhile
	o.hold.leave(ErrHandedOver)
	began := time.Now()
	drained := n.owning.drain(ctx, o, n.c.DrainTimeout)
	for drained && n.owning.lingers(o.l.g) && o.good() { // the next owner's callback would begin beside one of a former ownership
		drained = sleep(ctx, firstPause)
	}
	if n.leading.over() && !o.l.g.remains() { // what the callbacks of Lead and RunOnce still have to write, as that a job is done, could be written nowhere
		n.leading.drain(ctx, n.c.DrainTimeout-time.Since(began))
	}
	if time.Since(began) >= minAging { // the callbacks took long: what has aged since
		o.ttls.handOver(ctx, agedAtOnce)
	}
	o.bounds.handOver(ctx)
	o.leaving.Store(true)
	select {
	case <-o.done:
		return nil // it was lost meanwhile
	default:
	}
	select {
	case o.turn <- struct{}{}: // for ever: no entry is being committed, and none will be
	case <-o.done:
		return nil // it was lost meanwhile
	case <-ctx.Done():
		o.end(ErrHandedOver)
		return ctx.Err()
	}
	known := make(chan []*fsmpb.Checkpoint_Silence, 1)
	go func() { known <- o.renewal.silences() }() // stops when the state machine is free, which a disk that hangs may hold
	var silences []*fsmpb.Checkpoint_Silence
	select {
	case silences = <-known:
	case <-o.done:
		return nil // it was lost meanwhile
	case <-ctx.Done():
		o.end(ErrHandedOver)
		return ctx.Err()
	}
	good := o.good()
	o.l.recess.begin(o.l.now() + (transferTries+1)*n.c.ElectionTimeout)
	o.end(ErrHandedOver)
	var err error
	switch {
	case !drained:
		n.logAside(func() {
			n.log.Error("callbacks outlived the drain timeout: the shard's lease must run out", "shard", o.l.g.id, "took", n.c.DrainTimeout)
		})
		err = fmt.Errorf("hand over shard %d: callbacks still run", o.l.g.id)
	case good:
		o.release(ctx, silences)
	}
	sleep(ctx, applyTime)
	o.transfer(ctx, to)
	return err
}

// serveOn puts the hand-over off while a callback of a former ownership ends, for half the drain timeout at most: it has to wait for that in any case, and
// requests of Forward would wait with it. It is for a node that leaves: there Own begins no other callback meanwhile.
func (o *ownership) serveOn(ctx context.Context) {
	n := o.l.g.n
	if slices.ContainsFunc(n.owning.withEnding(), func(c *ownCall) bool { return c.under(o) }) {
		return // that callback is to hear of it soon
	}
	for began := time.Now(); o.l.recess.leaves() && n.owning.lingers(o.l.g) && o.good() && time.Since(began) < n.c.DrainTimeout/2; {
		if !sleep(ctx, firstPause) {
			return
		}
	}
}

// release proposes the end of the claim. Its outcome does not matter: the lease has ended.
func (o *ownership) release(ctx context.Context, silences []*fsmpb.Checkpoint_Silence) {
	ctx, cancel := context.WithTimeout(ctx, 2*o.l.g.n.c.ElectionTimeout)
	defer cancel()
	e := &fsmpb.Entry{Version: o.l.machine.Load().Version(), Attempt: o.l.g.n.attempt.Add(1), Body: &fsmpb.Entry_Batch{Batch: &fsmpb.Batch{
		Stamp: uint64(o.token),
		Ops:   []*fsmpb.Op{{Kind: &fsmpb.Op_Release{Release: &fsmpb.Release{Sessions: silences}}}},
	}}}
	if _, err := o.l.propose(ctx, e); err != nil {
		o.l.g.n.aside().Debug("release not known to be applied", "shard", o.l.g.id, "err", err)
	}
}

// transfer asks Raft to let another replica lead, and waits until it does: a node that is closed before takes the request with
// it. Raft forgets a request after an election timeout; then it is asked again. It may come to nothing: then this node leads on
// and claims the shard again, as it does if the shard comes back, however soon.
func (o *ownership) transfer(ctx context.Context, to uint64) {
	l := o.l
	defer l.recess.end()
	if len(l.others()) == 0 {
		return
	}
	l.recess.begin(l.now() + (transferTries+1)*l.g.n.c.ElectionTimeout) // anew: the release may have taken its time
	for range transferTries {
		if to == 0 {
			l.giveAway(errHandsOver)
		} else if err := l.g.n.disk.host.Transfer(l.g.id, to); err != nil {
			l.g.n.logAside(func() { l.g.n.log.Warn("cannot transfer leadership", "shard", l.g.id, "replica", to, "err", err) })
		}
		if l.awaitGone(ctx, l.g.n.c.ElectionTimeout*11/10) || ctx.Err() != nil {
			return
		}
		l.g.n.logAside(func() { l.g.n.log.Warn("leadership was not taken over", "shard", l.g.id, "replica", to) })
	}
}

// awaitGone waits up to d until this node no longer leads. It says whether that is so.
func (l *local) awaitGone(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	for l.view().Self {
		select {
		case <-l.gone:
		case <-t.C:
			return !l.view().Self
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// remains says whether the shard has a replica on another node that stays, and so an owner once this node has left.
func (g *group) remains() bool {
	return slices.ContainsFunc(g.here().voters(), func(r *wire.Replica) bool { return r.GetNode() != g.n.ID() && g.n.stays(r.GetNode()) })
}

// willing returns to if that replica keeps up and no callback hangs there, else another one of which that is true, or at least the first; and to all the same if there is none.
// 0 stays 0: any may lead then.
func (o *ownership) willing(ctx context.Context, to uint64) uint64 {
	if to == 0 {
		return 0
	}
	ids, second := []uint64{to}, uint64(0)
	for _, r := range o.l.others() {
		if id := r.GetId(); id != to && o.l.g.n.stays(r.GetNode()) {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		reply, follows := o.asks(ctx, id)
		switch {
		case follows && !reply.GetBusy():
			return id
		case follows && second == 0:
			second = id
		}
	}
	return cmp.Or(second, to)
}

// awaitCallbacks waits until no callback runs for any shard, also under an ownership that was lost, for d at most. It is for when all shards are handed over.
func (n *Node) awaitCallbacks(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for {
		g := n.calledBack()
		if g == nil {
			return nil
		}
		if !sleep(ctx, firstPause) {
			return fmt.Errorf("shard %d: callbacks still run", g.id)
		}
	}
}

// calledBack is a shard for which a callback runs, nil if there is none.
func (n *Node) calledBack() *group {
	cl := n.cluster.Load()
	if cl == nil {
		return nil
	}
	for _, g := range cl.groups {
		if g.called.Load() > 0 {
			return g
		}
	}
	return nil
}

// handOverAll hands over everything this node owns, all at once, and waits for the callbacks.
func (n *Node) handOverAll(ctx context.Context) error {
	cl := n.cluster.Load()
	if cl == nil {
		return nil
	}
	began := time.Now()
	errs := make(chan error)
	count := 0
	for _, g := range cl.groups {
		if l := g.here(); l != nil {
			l.recess.begin(forever) // a shard that comes back, or comes now, is given away
			l.leaderChanged()       // also one that it leads and waits to claim
		}
		if o := g.owned(); o != nil {
			count++
			go func() { errs <- o.handOver(ctx, o.willing(ctx, n.successor(g))) }() // stops when handed over, within the drain timeout and ctx
		}
	}
	var first error
	for range count {
		if err := <-errs; err != nil && first == nil {
			first = err
		}
	}
	took := time.Since(began)
	n.logAside(func() { n.log.Info("handed over", "count", count, "took", took) })
	return cmp.Or(first, n.awaitCallbacks(ctx, n.c.DrainTimeout-time.Since(began)))
}
