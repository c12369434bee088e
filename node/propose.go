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

// What may become of an operation that was given to an owner.
var (
	errNotOwner = errors.New("not the owner")   // nothing was done
	errMaybe    = errors.New("may be done yet") // proposed, and not known what came of it
)

// queuedOp is an operation on its way into the log.
type queuedOp struct {
	op *fsmpb.Op
	*receipt
}

// A receipt is how a queued operation is answered. Once its caller has the answer it may serve for another.
type receipt struct {
	done  chan opOutcome // buffered: the commit loop never waits for a caller
	state atomic.Int32
}

func newReceipt() *receipt { return &receipt{done: make(chan opOutcome, 1)} }

// States of a queued operation: it waits until it is taken for an entry or its caller gives it up, whichever comes first.
const (
	opWaits int32 = iota
	opTaken
	opAbandoned
)

type opOutcome struct {
	result *fsmpb.Result
	err    error
}

// submit has op committed under this ownership. The error is errNotOwner: nothing was done and nothing will be; errMaybe: an
// entry with it was proposed; or wraps errMaybe and the cause of ctx.
func (o *ownership) submit(ctx context.Context, op *fsmpb.Op) (*fsmpb.Result, error) {
	if o.leaving.Load() || !o.good() {
		return nil, errNotOwner
	}
	return o.enqueue(ctx, nil, op)
}

// enqueue is submit whatever the lease. over may be nil: see wait.
func (o *ownership) enqueue(ctx context.Context, over <-chan struct{}, op *fsmpb.Op) (*fsmpb.Result, error) {
	q := o.offer(op)
	if r, ok := o.queue.brief.await(ctx, o.ctx, q); ok {
		o.queue.receipts.Put(q.receipt)
		return r.result, r.err
	}
	return q.wait(ctx, over)
}

// offer puts op into the queue, or answers it at once. What some replica does not understand, such as what a caller with a newer binary
// asks for, is refused here: in the log it would end that replica's node, at each start again.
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

// wait returns what became of an operation that is in the queue, or gives it up when ctx ends or over, which may be nil, is closed. One that is
// given up before it was taken is not done.
func (q queuedOp) wait(ctx context.Context, over <-chan struct{}) (*fsmpb.Result, error) {
	select {
	case r := <-q.done: // as for most of a batch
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
		case r := <-q.done: // before that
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

// commitLoop proposes what was gathered, one entry at a time, until the ownership ends, which answers the rest.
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

// awaitRoom returns how many of callers' operations are to go into the next entry, and the room on the network that it has taken for them. Until there is as much it commits what
// cannot wait for that, the owner's own operations and those that open sessions, and a hand-over can have the turn.
func (o *ownership) awaitRoom(ctx context.Context) (n int, room int64) {
	large := o.l.g.n.net.large
	n, size := o.queue.fits()
	if room = o.l.roomFor(size); room == 0 || large.TryAcquire(room) {
		return n, room
	}
	got := make(chan error, 1)
	go func() { got <- large.Acquire(ctx, FullEntry) }() // stops when there is room, or with ctx; awaitRoom waits for it
	for {
		o.commitQueued(ctx, 0)
		select {
		case <-o.queue.ready:
		case err := <-got:
			if err != nil {
				return 0, 0
			}
			n, size = o.queue.fits() // others have come, and callers who gave up have asked again
			room = o.l.roomFor(size)
			large.Release(FullEntry - room)
			return n, room
		}
	}
}

// commitQueued commits an entry with the first n of callers' operations, once it has the turn.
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

// commit proposes one entry and answers its operations. The entry's application confirms the lease, from before this attempt was
// proposed, if this node still leads afterwards: a follower's proposal is forwarded and applied too.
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
		// Another claim is in the log: this token is over.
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
			if concerns(ops[i].op) == 0 && a.Results[i].GetStatus() != fsmpb.Result_QUEUED { // who waits for a lock writes nothing meanwhile
				next.answered++
			}
			return opOutcome{result: a.Results[i]}
		})
	}
	return next
}

// noteWaiters remembers since when operations wait in queues, and which grants are told of now.
func (o *ownership) noteWaiters(ops []queuedOp, results []*fsmpb.Result) {
	for i, r := range results {
		op := ops[i].op
		switch {
		case op.GetLock() != nil && r.GetStatus() == fsmpb.Result_QUEUED:
			k := waitKey{fsm.Token(op.GetSession()), op.GetSeq()}
			o.ages.note(k, false, o.l.now())
			if now, ok := o.l.machine.Load().Result(k.session, k.seq); ok && now.GetStatus() == fsmpb.Result_DONE { // the job was completed by the same entry
				o.ages.forget(k)
			}
		case op.GetLock().GetGrace() > 0 && r.GetStatus() == fsmpb.Result_OK: // maybe to one that waited, whose answers were lost
			o.ages.hear(waitKey{fsm.Token(op.GetSession()), op.GetSeq()}, o.l.now())
		case op.GetCancelLock() != nil:
			o.ages.forget(waitKey{fsm.Token(op.GetSession()), op.GetCancelLock().GetSeq()})
		}
	}
}

// pause keeps a leader that drops proposals from being asked again at once.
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

// Entries with largeEntry bytes of callers' operations or more, of all shards that a node owns, are on their way to the other replicas only up to largeOnTheWay bytes at a time. They go over one connection to each
// node, with the heartbeats of all shards behind them: where the network is slow, as many as there are shards would have all leases of the node lapse at once.
const (
	largeEntry    = 64 << 10
	FullEntry     = maxGatherBytes + largeEntry // with what it has beside callers' operations
	largeOnTheWay = 2 * FullEntry
)

// roomFor is what an entry takes of largeOnTheWay, by the size of callers' operations in it. One of a shard whose last entry came to nothing though the lease held takes
// nothing: its replicas have to catch up, which may take minutes, and it would hold up all other shards.
func (l *local) roomFor(size int) int64 {
	if size < largeEntry || l.stuck.Load() {
		return 0
	}
	return int64(min(size, FullEntry))
}

// append has an entry committed and applied here.
func (l *local) append(ctx context.Context, entry []byte) (err error) {
	n := l.g.n
	defer func() { l.stuck.Store(errors.Is(err, raft.ErrOutcomeUnknown) && ctx.Err() == nil) }()
	next := func() error { return n.disk.host.Propose(ctx, l.g.id, entry, 2*n.c.ElectionTimeout) }
	if n.env.Raft != nil {
		return n.env.Raft.Propose(ctx, l.g.id, entry, next)
	}
	return next()
}

// read has everything applied here that was committed before.
func (l *local) read(ctx context.Context) error {
	n := l.g.n
	next := func() error { return n.disk.host.Read(ctx, l.g.id, n.c.ElectionTimeout/2) }
	if n.env.Raft != nil {
		return n.env.Raft.Read(ctx, l.g.id, next)
	}
	return next()
}
