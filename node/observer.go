package node

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
)

// An Observer receives events of one node, for metrics and tracing. Any field may be nil. The
// functions may run concurrently. Except for Ownership, they run inside the work that they report,
// so they must return quickly and must not call the node.
type Observer struct {
	// Call runs in the caller's goroutine when a call to a shard begins. The context is the
	// caller's, so it has the caller's trace. The returned function may be nil. Otherwise it runs
	// once, in the same goroutine, when the call ends.
	//
	// A method that makes several requests, such as a listing with many pages, reports each of
	// them. Watches, and calls whose arguments are rejected at once, are not reported.
	Call func(ctx context.Context, c Call) (end func(Outcome, error))
	// Ownership runs after this node has gained or lost a shard. Changes arrive in order, in a
	// goroutine that the node never waits for, so the last ones may arrive after [Node.Close].
	Ownership func(OwnershipChange)
	// Sync runs after each sync of the database's log.
	Sync func(took time.Duration)
	// Ping runs when the peer with the given UUID has answered a gossip probe. A node probes about
	// two peers a second.
	Ping func(peer string, rtt time.Duration)

	// Send runs when a request sets out for the holder of its key. The request is a call of package
	// node/call, which Call reports too, or an HTTP request that cannot run on this node at once. The
	// fields that Send sets in the empty header travel with the request, and replace the HTTP
	// client's. A call drops them if they exceed 16 KiB. The returned function may be nil.
	Send func(ctx context.Context, c Call, header http.Header) (end func(Delivery))
	// Receive runs before the handler of a call, and before the middleware of an HTTP request that
	// arrives over a shared connection; see [Node.ConfigureServer]. For HTTP, only c.Op is set. The
	// header has the fields of Send, and must not be changed. Receive returns the handler's context,
	// which must be derived from ctx. The returned function may be nil, and gets the handler's error.
	Receive func(ctx context.Context, c Call, header http.Header) (_ context.Context, end func(error))
	// Task runs just before the function of a task is called, and after that run has ended.
	Task func(TaskChange)
}

// A Call describes a call for an [Observer].
type Call struct {
	// Op is the kind of call, such as "get", "put", "lock" or "release". There are few kinds, so Op
	// is suitable as a label. Send and Receive report an HTTP request as "forward".
	Op string
	// Shard is the shard's number, or 0 if the node does not know the number of shards yet.
	Shard int
	// Name is the key, prefix, lock, election or job, if the call has one. It may have any bytes.
	Name string
	// Waits reports whether the call queues behind other holders, so that its duration says nothing
	// about the speed of the cluster. For Lead and RunOnce, the call ends before the callback runs.
	Waits bool
	// Method is the name of the method if Op is "call", which stands for a call of package node/call.
	Method string
	// Background reports whether the library makes the call on its own, for example to place tasks or
	// to follow a schedule. The calls of your callbacks are never background calls.
	Background bool
}

// A Delivery is the result of a request that [Observer.Send] has reported.
type Delivery struct {
	// Outcome is OutcomeOK for any HTTP response of the holder, whatever its status.
	Outcome Outcome
	Err     error
	// Holder is the name of the node that got an HTTP request, or empty if no holder was reached.
	Holder string
	// Wait is the time for which an HTTP request looked for that node.
	Wait time.Duration
}

// A TaskChange reports that a run of package node/task has started or stopped on this node.
type TaskChange struct {
	Set, Key string
	Token    Token
	Started  bool
	// Cause is "assigned", "request", "wake" or "retry" for a start. For a stop it is "changed",
	// "deleted", "paused", "restarted", "idle", "failed", "handover", "lost" or "stopped". Later versions
	// may add causes.
	Cause string
	// Took is how long a start waited for its token and its turn, or a stop for the run to end.
	Took time.Duration
	// Err is the first error of a run that has stopped, other than that of its context.
	Err error
}

// An Outcome classifies the result of a call. Later versions may add outcomes.
type Outcome string

// The outcomes. Most stand for the error of the same name.
const (
	OutcomeOK       Outcome = "ok"
	OutcomeNotFound Outcome = "not_found" // also ErrNotHeld and ErrCompacted
	OutcomeHeld     Outcome = "held"      // also a deadline that passed in a lock's queue
	OutcomeConflict Outcome = "conflict"
	OutcomeFenced   Outcome = "fenced"
	OutcomeInvalid  Outcome = "invalid"  // also ErrTooLarge and ErrForeignCluster
	OutcomeCanceled Outcome = "canceled" // the caller gave up, or its context had already ended
	OutcomeClosed   Outcome = "closed"
	// OutcomeHandlerError means that the handler of a call of package node/call returned an error.
	OutcomeHandlerError Outcome = "handler_error"

	OutcomeNoQuorum   Outcome = "no_quorum"
	OutcomeUnknown    Outcome = "unknown"
	OutcomeNoSpace    Outcome = "no_space"
	OutcomeOverloaded Outcome = "overloaded"
	OutcomeLost       Outcome = "lost"
	OutcomeError      Outcome = "error" // any other error
)

// Failed reports whether the cluster failed to serve the call. An answer such as [ErrHeld] or
// [ErrConflict] is not a failure, and neither is a cancellation or a closed node.
func (o Outcome) Failed() bool {
	switch o {
	case OutcomeNoQuorum, OutcomeUnknown, OutcomeNoSpace, OutcomeOverloaded, OutcomeLost, OutcomeError:
		return true
	}
	return false
}

// An OwnershipChange reports that this node gained or lost a shard. Shard 0 is the system shard.
type OwnershipChange struct {
	Shard  int
	Token  Token
	Gained bool
	Cause  OwnershipCause
	At     time.Time // for display only
}

// An OwnershipCause says why a node gained or lost a shard. Later versions may add causes.
type OwnershipCause string

// The causes of gaining a shard.
const (
	CauseFirst    OwnershipCause = base.CauseFirst    // the shard never had an owner
	CauseHandover OwnershipCause = base.CauseHandover // the previous owner released the shard
	CauseFailover OwnershipCause = base.CauseFailover // the previous owner died or lost its lease
)

// The causes of losing a shard. A node that crashes reports nothing.
const (
	CauseRebalance    OwnershipCause = base.CauseRebalance    // handed over to a more suitable node
	CauseDrain        OwnershipCause = base.CauseDrain        // handed over during a drain
	CauseShutdown     OwnershipCause = base.CauseShutdown     // handed over by a node that stops
	CauseLeaseExpired OwnershipCause = base.CauseLeaseExpired // no quorum confirmed the lease in time
	CauseDiskStalled  OwnershipCause = base.CauseDiskStalled  // see [Config.StallTimeout]
	CauseSuperseded   OwnershipCause = base.CauseSuperseded   // the replica learned of a later owner
	CauseStopped      OwnershipCause = base.CauseStopped      // the node was closed or failed
)

// AddObserver reports the node's events to o from now on, until remove is called. A node can have
// any number of observers. Events that are being reported may still arrive after remove returns.
func (n *Node) AddObserver(o Observer) (remove func()) {
	inner := &base.Observer{Sync: o.Sync, Ping: o.Ping}
	if o.Ownership != nil {
		inner.Ownership = func(c base.OwnershipChange) {
			gained := c.Cause == base.CauseFirst || c.Cause == base.CauseHandover || c.Cause == base.CauseFailover
			o.Ownership(OwnershipChange{Shard: c.Shard, Token: Token(c.Token), Gained: gained, Cause: OwnershipCause(c.Cause), At: c.At})
		}
	}
	if o.Call != nil {
		inner.Call = func(ctx context.Context, c base.Call) func(error) {
			end := o.Call(ctx, Call(c))
			if end == nil {
				return nil
			}
			late, waits := ctx.Err() != nil, c.Waits // The closure would otherwise copy all of c.
			return func(err error) { end(resultOf(ctx, err, late, waits)) }
		}
	}
	o.adaptTracing(inner)
	return n.rt.Observers.Add(inner)
}

// adaptTracing sets the fields Send, Receive and Task of inner.
func (o Observer) adaptTracing(inner *base.Observer) {
	if o.Send != nil {
		inner.Send = func(ctx context.Context, c base.Call, header http.Header) func(base.Delivery) {
			end := o.Send(ctx, Call(c), header)
			if end == nil {
				return nil
			}
			late := ctx.Err() != nil
			return func(d base.Delivery) {
				outcome, err := resultOf(ctx, d.Err, late || d.Abandoned, false)
				end(Delivery{Outcome: outcome, Err: err, Holder: d.Holder, Wait: d.Wait})
			}
		}
	}
	if o.Receive != nil {
		inner.Receive = func(ctx context.Context, c base.Call, header http.Header) (context.Context, func(error)) {
			return o.Receive(ctx, Call(c), header)
		}
	}
	if o.Task != nil {
		inner.Task = func(c base.TaskChange) {
			o.Task(TaskChange{Set: c.Set, Key: c.Key, Token: Token(c.Token), Started: c.Started, Cause: c.Cause, Took: c.Took, Err: c.Err})
		}
	}
}

// resultOf returns what an observer sees of a call's error.
func resultOf(ctx context.Context, err error, late, waits bool) (Outcome, error) {
	if e, ok := errors.AsType[base.HandlerError](err); ok {
		return OutcomeHandlerError, e.Err
	}
	return outcomeOf(ctx, err, late, waits), err
}

// outcomeOf classifies the error of a call. The call is late if its context had ended before it
// began. The context is checked before the error, because the error wraps the context's cause, which
// may be the error of another call.
func outcomeOf(ctx context.Context, err error, late, waits bool) Outcome {
	is := func(target error) bool { return errors.Is(err, target) }
	switch {
	case err == nil:
		return OutcomeOK
	case late, ctx.Err() == context.Canceled:
		return OutcomeCanceled
	case is(ErrClosed):
		return OutcomeClosed
	case is(ErrNoSpace):
		return OutcomeNoSpace
	case is(ErrUnknown):
		return OutcomeUnknown
	case is(ErrOverloaded):
		return OutcomeOverloaded
	case is(ErrNoQuorum):
		return OutcomeNoQuorum
	case is(ErrHeld), waits && ctx.Err() != nil:
		return OutcomeHeld
	case is(ErrLost):
		return OutcomeLost
	case is(ErrNotFound), is(ErrNotHeld), is(ErrCompacted):
		return OutcomeNotFound
	case is(ErrConflict):
		return OutcomeConflict
	case is(ErrFenced):
		return OutcomeFenced
	case is(ErrInvalid), is(ErrTooLarge), is(ErrForeignCluster):
		return OutcomeInvalid
	}
	return OutcomeError
}

// observe reports the beginning of a call to the observers. The library's own calls to the system
// shard are left out.
func (s *Shard) observe(ctx context.Context, op, name string, waits bool) base.Span {
	if !s.n.rt.Observers.Any() || s.system {
		return nil
	}
	return s.n.rt.Observers.Call(ctx, op, s.ID(), name, waits)
}

// observeWrite is observe for a write. It extracts the name only if there is an observer.
func (s *Shard) observeWrite(ctx context.Context, what string, op *fsmpb.Op) base.Span {
	if !s.n.rt.Observers.Any() {
		return nil
	}
	var name []byte
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Put:
		name = k.Put.GetKey()
	case *fsmpb.Op_Delete:
		name = k.Delete.GetKey()
	case *fsmpb.Op_CompareAndSwap:
		name = k.CompareAndSwap.GetKey()
	case *fsmpb.Op_Force:
		name = k.Force.GetName()
	case *fsmpb.Op_RequestRevoke:
		name = k.RequestRevoke.GetName()
	case *fsmpb.Op_SetPermits:
		name = k.SetPermits.GetName()
	case *fsmpb.Op_JobForget:
		name = k.JobForget.GetName()
	}
	return s.observe(ctx, what, string(name), false)
}
