package call

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Causes of a call that was not done. Package node/call exports and documents them.
var (
	ErrNoHandler = errors.New("the node does not handle the method")
	ErrDraining  = errors.New("a call from a handler does not wait for a handover")
)

// ErrRan is matched by the error of every call whose handler has run.
var ErrRan = errors.New("the handler has run")

var (
	errNoHolder    = errors.New("no node holds the key")
	errHandingOver = errors.New("the key is being handed over")
)

// A result is the end of one attempt. It has either the reply of a handler that ran, or an error.
type result struct {
	reply *wire.CallReply
	err   error
	kind  failure
	hint  string // after a refusal, the node that may hold the key
}

type failure int

const (
	refused  failure = iota // not done, and a later attempt may succeed
	rejected                // not done, and not worth another attempt
	unknown                 // the handler may have run
)

// Call runs a request on the holder of its key. A reply means that the handler has run. After an
// error the handler has not run, unless the error matches ErrUnknown.
func (t *Target) Call(ctx context.Context, q Request) (*wire.CallReply, error) {
	if err := t.closed(); err != nil {
		return nil, err
	}
	base.Recheck(ctx)
	if ctx.Err() != nil {
		return nil, t.gaveUp(ctx, base.ErrNoQuorum, nil)
	}
	s := t.service
	deadline := s.deadlineOf(ctx)
	var last result
	if h := s.handler(t.scope, q.Method); h != nil && !s.queue.Crowded() { // This path needs no timer.
		if hold, _ := h.route.Enter(q.Key); hold != nil {
			last = resultOf(s.run(ctx, deadline, h, hold, q))
			if last.err == nil {
				return last.reply, nil
			}
		}
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	if err := s.admit(q); err == nil {
		defer s.dismiss(q)
	} else if last.err == nil {
		return nil, err
	} else {
		q.Idempotent = false // The local attempt keeps its outcome.
	}
	if last.err == nil {
		return t.deliver(ctx, q)
	}
	return t.finish(ctx, q, last)
}

// admit counts a call that may leave this node or wait, until dismiss is called.
func (s *Service) admit(q Request) error {
	if !s.calling.Enter() {
		return base.ErrClosed
	}
	if !s.outgoing.add(len(q.Body), maxOutgoing) {
		s.calling.Leave()
		s.rt.Refusals.Add()
		return fmt.Errorf("%w: this node has reached its limit of %d calls or %d MiB of requests in progress", base.ErrOverloaded, maxOutgoing, maxBytes>>20)
	}
	return nil
}

func (s *Service) dismiss(q Request) {
	s.outgoing.remove(len(q.Body))
	s.calling.Leave()
}

// finish retries a request after its first attempt, for as long as that is safe and useful.
func (t *Target) finish(ctx context.Context, q Request, last result) (*wire.CallReply, error) {
	if last.err == nil {
		return last.reply, nil
	}
	outer, _ := ctx.Value(enclosingKey{}).(enclosing)
	searching, cancel := t.searchContext(ctx, outer.draining)
	defer cancel()
	for pause := time.Duration(0); last.err != nil; pause = syncx.Backoff(pause, base.FirstPause, 10*base.MaxPause) {
		outcome := base.ErrNoQuorum
		q.Retried = q.Retried || last.kind == unknown
		if q.Retried {
			outcome = base.ErrUnknown
		}
		switch {
		case last.kind == rejected && !q.Retried:
			return nil, last.err
		case last.kind == rejected, q.Retried && !q.Idempotent:
			return nil, t.gaveUp(ctx, outcome, last.err)
		}
		syncx.Sleep(searching, pause)
		node, err := t.awaitHolder(searching, q, last, outer.isCall)
		if err != nil {
			if ctx.Err() == nil && errors.Is(context.Cause(searching), ErrDraining) {
				err = fmt.Errorf("%w: %w", err, ErrDraining)
			}
			return nil, t.gaveUp(ctx, outcome, err)
		}
		t.service.rt.Stats.Retries.Add(1)
		last = t.attempt(ctx, node, q, false)
	}
	return last.reply, nil
}

// gaveUp returns an error with the call's outcome, the last failure and what ended the call.
func (t *Target) gaveUp(ctx context.Context, outcome, cause error) error {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
		<-ctx.Done() // The handler's timer may have fired first.
	}
	if outcome == base.ErrNoQuorum {
		outcome = base.NotDone(ctx)
	}
	err := outcome
	for _, e := range []error{cause, t.closed(), ctx.Err(), causeOf(ctx)} {
		if e != nil && !errors.Is(err, e) {
			err = fmt.Errorf("%w: %w", err, e)
		}
	}
	return err
}

// causeOf returns the cause of ctx. With errgroup, that may be the error of another call, whose
// outcome must not be taken for the outcome of this call.
func causeOf(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ErrRan) || errors.Is(cause, base.ErrUnknown) {
		return errors.New(cause.Error())
	}
	return cause
}

// attempt sends a request or a probe to one node, which may be this node.
func (t *Target) attempt(ctx context.Context, node string, q Request, probe bool) (r result) {
	switch s := t.service; node {
	case "":
		return result{err: errNoHolder}
	case s.rt.ID.Node:
		r = resultOf(s.serve(ctx, t.scope, q, probe))
	default:
		r = t.send(ctx, node, q, probe)
	}
	if r.hint == node && errors.Is(r.err, errHandingOver) {
		r.hint = ""
	}
	if r.err != nil && !errors.Is(r.err, errNoHolder) {
		r.err = fmt.Errorf("node %s: %w", cmp.Or(t.service.peers.Name(node), node), r.err)
	}
	return r
}

func (t *Target) send(ctx context.Context, node string, q Request, probe bool) result {
	s := t.service
	c, err := s.findPath(ctx, node)
	if err != nil {
		return result{err: err}
	}
	if !probe {
		if !s.sending.Enter() {
			return result{err: base.ErrClosed, kind: rejected}
		}
		defer s.sending.Leave()
	}
	reply, err := s.exchange(ctx, c, &wire.CallRequest{
		Scope: t.scope, Method: q.Method, Key: []byte(q.Key), Body: q.Body, Metadata: q.Metadata, Retried: q.Retried, Probe: probe,
	})
	switch {
	case err == nil:
		return resultOf(reply)
	case peer.NotDone(err):
		return result{err: err}
	case probe:
		return result{err: errPeerSilent}
	}
	return result{err: err, kind: unknown}
}

func resultOf(reply *wire.CallReply) result {
	switch reply.GetStatus() {
	case wire.CallReply_OK, wire.CallReply_FAILED, wire.CallReply_PANICKED, wire.CallReply_BAD_RESULT:
		return result{reply: reply}
	case wire.CallReply_NOT_OWNER:
		return result{err: errNoHolder, hint: reply.GetHint()}
	case wire.CallReply_DRAINING:
		return result{err: errHandingOver, hint: reply.GetHint()}
	case wire.CallReply_NO_METHOD:
		return result{err: ErrNoHandler}
	case wire.CallReply_OVERLOADED:
		return result{err: fmt.Errorf("%w: %s", base.ErrOverloaded, reply.GetBody()), kind: rejected}
	case wire.CallReply_BAD_REQUEST:
		// The holder may run another version of the application.
		return result{err: Transient(fmt.Errorf("%w: the handler cannot decode the request: %s", base.ErrInvalid, reply.GetBody())), kind: rejected}
	}
	return result{err: fmt.Errorf("the handler did not finish: %s", reply.GetBody()), kind: unknown}
}
