package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/raft"
)

// Errors of an operation that was submitted to an owner.
var (
	errNotOwner = errors.New("not the owner")   // the operation was not applied
	errMaybe    = errors.New("may be done yet") // proposed, with an unknown outcome
)

// queuedOp is an operation that is queued for the Raft log.
type queuedOp struct {
	op *fsmpb.Op
	*receipt
}

// receipt delivers the outcome of a queued operation. It may be reused once the caller has the
// outcome.
type receipt struct {
	done  chan opOutcome // buffered, so that the commit loop never waits for a caller
	state atomic.Int32
}

func newReceipt() *receipt { return &receipt{done: make(chan opOutcome, 1)} }

// States of a queued operation. An operation waits until it is taken for an entry or abandoned by
// its caller, whichever comes first.
const (
	opWaits int32 = iota
	opTaken
	opAbandoned
)

type opOutcome struct {
	result *fsmpb.Result
	err    error
}

// submit commits op under this ownership. The not-owner error means that op was not applied and
// never will be. The unknown-outcome error means that an entry with op was proposed. If ctx ends
// first, the error also wraps its cause.
func (o *ownership) submit(ctx context.Context, op *fsmpb.Op) (*fsmpb.Result, error) {
	if o.leaving.Load() || !o.good() {
		return nil, errNotOwner
	}
	return o.enqueue(ctx, nil, op)
}

// enqueue queues op and waits for its outcome, without checking the lease. It gives up when ctx
// ends or the channel, which may be nil, is closed.
func (o *ownership) enqueue(ctx context.Context, over <-chan struct{}, op *fsmpb.Op) (*fsmpb.Result, error) {
	q := o.offer(op)
	if r, ok := o.queue.brief.await(ctx, o.ctx, q); ok {
		o.queue.receipts.Put(q.receipt)
		return r.result, r.err
	}
	return q.wait(ctx, over)
}

// offer queues op or rejects it at once. It rejects an operation that some replica does not
// understand, such as one from a caller with a newer binary. In the log, that operation would fail
// the replica's node at every start.
func (o *ownership) offer(op *fsmpb.Op) queuedOp {
	q := queuedOp{op, o.queue.receipts.Get().(*receipt)}
	q.state.Store(opWaits)
	if !o.l.machine.Load().Takes(op) {
		q.done <- opOutcome{result: &fsmpb.Result{Status: fsmpb.Result_INVALID, Reason: "not all nodes understand the operation: run the newer binary on all"}}
	} else if !o.queue.push(q) {
		q.done <- opOutcome{err: errNotOwner}
	}
	return q
}

func newQueued(op *fsmpb.Op) queuedOp { return queuedOp{op, newReceipt()} }

// wait returns the outcome of a queued operation. It abandons the operation when ctx ends or the
// channel, which may be nil, is closed. An operation that is abandoned before it was taken for an
// entry is never applied.
func (q queuedOp) wait(ctx context.Context, over <-chan struct{}) (*fsmpb.Result, error) {
	select {
	case r := <-q.done: // This is the usual case for most operations of a batch.
		return r.result, r.err
	default:
	}
	cause := ErrLost
	ended := endsOf(ctx)
	defer ended.stop()
	select {
	case r := <-q.done:
		return r.result, r.err
	case <-over:
		select {
		case r := <-q.done: // Prefer an outcome that arrived first.
			return r.result, r.err
		default:
		}
	case <-ended.done:
		cause = context.Cause(ctx)
	case <-ended.node:
		cause = context.Cause(ctx)
	case <-ended.hold:
		cause = context.Cause(ctx)
	case <-ended.late:
		cause = context.Cause(ctx)
	}
	if q.state.CompareAndSwap(opWaits, opAbandoned) {
		return nil, errors.Join(errNotOwner, cause)
	}
	return nil, errors.Join(errMaybe, cause)
}

// commitLoop proposes the queued operations, one entry at a time, until the ownership ends. Ending
// the ownership answers the operations that remain.
func (o *ownership) commitLoop(ctx context.Context) {
	for {
		select {
		case <-o.queue.ready:
		case <-ctx.Done():
			return
		}
		n, room := o.awaitRoom(ctx)
		next := o.commitQueued(ctx, n)
		if room > 0 {
			o.l.g.n.net.large.Release(room)
		}
		o.queue.gather(ctx, next, o.queue.patience(next.answered, o.l.g.n.net.entries.Load() > 0))
	}
}

// awaitRoom reserves replication capacity for the next entry. It returns the number of callers'
// operations in that entry and the bytes reserved for them.
//
// While it waits for capacity, it commits what cannot wait: the owner's own operations and those
// that open sessions. A handover can also commit in the meantime.
func (o *ownership) awaitRoom(ctx context.Context) (n int, room int64) {
	large := o.l.g.n.net.large
	n, size := o.queue.fits()
	if room = o.l.roomFor(size); room == 0 || large.TryAcquire(room) {
		return n, room
	}
	got := make(chan error, 1)
	// Stops when there is capacity or ctx ends. This function waits for it.
	go func() { got <- large.Acquire(ctx, fullEntry) }()
	for {
		o.commitQueued(ctx, 0)
		select {
		case <-o.queue.ready:
		case err := <-got:
			if err != nil {
				return 0, 0
			}
			// Meanwhile more operations have arrived, and callers that gave up have retried.
			n, size = o.queue.fits()
			room = o.l.roomFor(size)
			large.Release(fullEntry - room)
			return n, room
		}
	}
}

// commitQueued waits until no other entry is being committed, and then commits an entry with the
// first n callers' operations.
func (o *ownership) commitQueued(ctx context.Context, n int) (next turnout) {
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return next
	}
	if ops := o.queue.take(n); len(ops) > 0 {
		o.l.g.n.net.entries.Add(1)
		defer o.l.g.n.net.entries.Add(-1)
		began := time.Now()
		next = o.commit(ctx, ops)
		o.queue.took = time.Since(began)
	}
	return next
}

// commit proposes one entry and answers its operations.
//
// Applying the entry confirms the lease as of the time before this attempt was proposed, but only
// if this node is still the leader afterwards. The check is needed because a follower's proposal is
// forwarded and applied too.
func (o *ownership) commit(ctx context.Context, ops []queuedOp) (next turnout) {
	batch := &fsmpb.Batch{Stamp: uint64(o.token), At: o.l.g.n.env.Date().UnixNano(), Ops: make([]*fsmpb.Op, len(ops))}
	for i := range ops {
		batch.Ops[i] = o.completed(ops[i].op)
	}
	e := &fsmpb.Entry{Version: o.l.machine.Load().Version(), Attempt: o.l.g.n.attempt.Add(1), Body: &fsmpb.Entry_Batch{Batch: batch}}
	term := o.term.Load()
	proposed := o.l.now()
	a, err := o.l.propose(ctx, e)
	o.l.g.n.stats.operations.Add(uint64(len(ops)))
	switch {
	case err != nil:
		out := opOutcome{err: errMaybe}
		if errors.Is(err, raft.ErrNotAppended) {
			out.err = errNotOwner
			o.pause(ctx)
		}
		answer(ops, func(int) opOutcome { return out })
	case errors.Is(a.Err, fsm.ErrStale):
		// Another claim is in the log, so this token has ended.
		answer(ops, func(int) opOutcome { return opOutcome{err: errNotOwner} })
		o.end(ErrLost)
	case a.Err != nil || len(a.Results) != len(ops):
		o.l.g.n.logAside(func() { o.l.g.n.log.Error("entry refused", "shard", o.l.g.id, "err", a.Err) })
		answer(ops, func(int) opOutcome {
			return opOutcome{result: &fsmpb.Result{Status: fsmpb.Result_INVALID, Reason: "entry refused"}}
		})
	default:
		if owner.Leads(o.l.view(), term) && owner.Extends(o.term.Load(), term) {
			o.extend(proposed)
		}
		o.noteWaiters(ops, a.Results)
		next.others = o.queue.callers()
		answer(ops, func(i int) opOutcome {
			// A caller that waits for a lock writes nothing meanwhile.
			if concerns(ops[i].op) == 0 && a.Results[i].GetStatus() != fsmpb.Result_QUEUED {
				next.answered++
			}
			return opOutcome{result: a.Results[i]}
		})
	}
	return next
}

// noteWaiters records since when operations have been waiting for locks, and which grants are now
// being reported to their holders.
func (o *ownership) noteWaiters(ops []queuedOp, results []*fsmpb.Result) {
	for i, r := range results {
		op := ops[i].op
		switch {
		case op.GetLock() != nil && r.GetStatus() == fsmpb.Result_QUEUED:
			k := waitKey{fsm.Token(op.GetSession()), op.GetSeq()}
			o.ages.note(k, false, o.l.now())
			// The same entry completed the job.
			if now, ok := o.l.machine.Load().Result(k.session, k.seq); ok && now.GetStatus() == fsmpb.Result_DONE {
				o.ages.forget(k)
			}
		case op.GetLock().GetGrace() > 0 && r.GetStatus() == fsmpb.Result_OK:
			// The grant may go to a waiter whose earlier replies were lost.
			o.ages.hear(waitKey{fsm.Token(op.GetSession()), op.GetSeq()}, o.l.now())
		case op.GetCancelLock() != nil:
			o.ages.forget(waitKey{fsm.Token(op.GetSession()), op.GetCancelLock().GetSeq()})
		}
	}
}

// pause waits briefly, so that a leader that is dropping proposals is not retried at once.
func (o *ownership) pause(ctx context.Context) {
	t := time.NewTimer(min(raft.Tick(o.l.g.n.c.ElectionTimeout)/2, 25*time.Millisecond))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

func answer(ops []queuedOp, f func(i int) opOutcome) {
	for i := range ops {
		ops[i].done <- f(i)
	}
}

// Limits on the replication of large entries. An entry is large if its callers' operations reach
// the size below. Across all shards that a node owns, only about two full entries' worth of large
// entries are in flight at a time.
//
// Entries share one connection to each node with the heartbeats of all shards. On a slow network,
// one large entry per shard would make all of the node's leases expire at once.
const (
	largeEntry    = 64 << 10
	fullEntry     = maxGatherBytes + largeEntry // including everything besides the callers' operations
	largeOnTheWay = 2 * fullEntry
)

// roomFor returns the replication capacity that an entry needs, given the size of its callers'
// operations. An entry needs none if the shard's last proposal had an unknown outcome although the
// lease held. The replicas of that shard must catch up, which may take minutes, and its entry would
// block all other shards.
func (l *local) roomFor(size int) int64 {
	if size < largeEntry || l.stuck.Load() {
		return 0
	}
	return int64(min(size, fullEntry))
}

// append proposes an entry and waits until it is committed and applied locally.
func (l *local) append(ctx context.Context, entry []byte) (err error) {
	n := l.g.n
	defer func() { l.stuck.Store(errors.Is(err, raft.ErrOutcomeUnknown) && ctx.Err() == nil) }()
	next := func() error { return n.disk.host.Propose(ctx, l.g.id, entry, 2*n.c.ElectionTimeout) }
	if n.env.Raft != nil {
		return n.env.Raft.Propose(ctx, l.g.id, entry, next)
	}
	return next()
}

// read waits until everything that was committed before the call is applied locally.
func (l *local) read(ctx context.Context) error {
	n := l.g.n
	next := func() error { return n.disk.host.Read(ctx, l.g.id, n.c.ElectionTimeout/2) }
	if n.env.Raft != nil {
		return n.env.Raft.Read(ctx, l.g.id, next)
	}
	return next()
}
