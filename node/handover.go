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

// applyTime is the time that the other replicas get to apply the last entry, usually the release,
// before one of them is asked to lead. While an entry is committed but not applied, dragonboat
// skips the campaign, and it then refuses another transfer request for an election timeout.
const applyTime = 20 * time.Millisecond

// transferTries is the number of attempts to transfer Raft leadership.
const transferTries = 2

// handOver hands the shard to the replica with the ID to, or to any replica if to is 0. The order
// of its steps matters:
//
//  1. It cancels the callbacks and waits for them for up to the drain timeout.
//  2. It stops serving and ends the lease.
//  3. Only then does it propose the release, whose outcome does not matter.
//  4. It asks Raft to transfer the leadership.
//
// It returns an error if callbacks were still running. No release is proposed in that case, and the
// next owner waits for the lease to expire. Callbacks of an earlier ownership get the drain timeout
// from the end of that ownership.
func (o *ownership) handOver(ctx context.Context, to uint64) error {
	n := o.l.g.n
	o.l.recess.handing.Add(1)
	defer o.l.recess.handing.Add(-1)
	o.serveOn(ctx)
	// Record the ages of TTL records first. There may be very many, and the shard keeps working
	// meanwhile.
	o.ttls.handOver(ctx, math.MaxInt)
	o.hold.leave(ErrHandedOver)
	began := time.Now()
	drained := n.owning.drain(ctx, o, n.c.DrainTimeout)
	// Otherwise the next owner's callback would overlap with a callback of an earlier ownership.
	for drained && n.owning.lingers(o.l.g) && o.good() {
		drained = sleep(ctx, firstPause)
	}
	// No owner will follow, so the callbacks of Lead and RunOnce would have nowhere to send their
	// last writes, such as the completion of a job. Wait for them first.
	if n.leading.over() && !o.l.g.remains() {
		n.leading.drain(ctx, n.c.DrainTimeout-time.Since(began))
	}
	// The callbacks took long, so record how much the records have aged since.
	if time.Since(began) >= minAging {
		o.ttls.handOver(ctx, agedAtOnce)
	}
	o.bounds.handOver(ctx)
	o.leaving.Store(true)
	select {
	case <-o.done:
		return nil // The ownership was lost in the meantime.
	default:
	}
	select {
	case o.turn <- struct{}{}:
		// This is never released: no entry is being committed now, and none will be.
	case <-o.done:
		return nil // The ownership was lost in the meantime.
	case <-ctx.Done():
		o.end(ErrHandedOver)
		return ctx.Err()
	}
	known := make(chan []*fsmpb.Checkpoint_Silence, 1)
	// The goroutine stops once it gets access to the state machine, which a hung disk may block.
	go func() { known <- o.renewal.silences() }()
	var silences []*fsmpb.Checkpoint_Silence
	select {
	case silences = <-known:
	case <-o.done:
		return nil // The ownership was lost in the meantime.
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

// serveOn delays the handover while a callback of an earlier ownership is finishing, for at most
// half the drain timeout. The handover must wait for that callback anyway, and once it has begun,
// the requests of Forward would wait too. The delay applies only on a node that is shutting down,
// where Own starts no new callback in the meantime.
func (o *ownership) serveOn(ctx context.Context) {
	n := o.l.g.n
	if slices.ContainsFunc(n.owning.withEnding(), func(c *ownCall) bool { return c.under(o) }) {
		return // A callback is running under this ownership and should be notified promptly.
	}
	for began := time.Now(); o.l.recess.leaves() && n.owning.lingers(o.l.g) && o.good() && time.Since(began) < n.c.DrainTimeout/2; {
		if !sleep(ctx, firstPause) {
			return
		}
	}
}

// release proposes the end of the claim. The outcome does not matter, because the lease has already
// ended.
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

// transfer asks Raft to transfer the leadership to another replica and waits until that has
// happened, because the request is lost if this node closes first. Raft drops a request after an
// election timeout, so it is then repeated.
//
// The transfer may fail. This node then remains the leader and claims the shard again, as it also
// does if the leadership returns, however soon.
func (o *ownership) transfer(ctx context.Context, to uint64) {
	l := o.l
	defer l.recess.end()
	if len(l.others()) == 0 {
		return
	}
	// Restart the period, because the release may have taken a while.
	l.recess.begin(l.now() + (transferTries+1)*l.g.n.c.ElectionTimeout)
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

// awaitGone waits for up to d until this node is no longer the Raft leader, and reports whether
// that is the case.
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

// remains reports whether the shard has a replica on another node that is not shutting down, and so
// will have an owner after this node has left.
func (g *group) remains() bool {
	return slices.ContainsFunc(g.here().voters(), func(r *wire.Replica) bool { return r.GetNode() != g.n.ID() && g.n.stays(r.GetNode()) })
}

// willing chooses the target of a handover. It prefers, in this order:
//
//  1. the requested replica, if it is keeping up and has no hung callback;
//  2. another replica that meets both conditions;
//  3. a replica that is at least keeping up;
//  4. the requested replica regardless.
//
// If the requested replica is 0, the result is 0, which lets any replica lead.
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

// awaitCallbacks waits for up to d until no callback is running for any shard, including callbacks
// of lost ownerships. It is called after all shards have been handed over.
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

// calledBack returns a shard for which a callback is running, or nil if there is none.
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

// handOverAll concurrently hands over every shard that this node owns, and waits for the callbacks.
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
			// From now on, any leadership that this node gains or regains is passed on.
			l.recess.begin(forever)
			l.leaderChanged() // That includes a shard that it leads and is waiting to claim.
		}
		if o := g.owned(); o != nil {
			count++
			// The goroutine stops when the shard is handed over, which the drain timeout and ctx
			// limit.
			go func() { errs <- o.handOver(ctx, o.willing(ctx, n.successor(g))) }()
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
