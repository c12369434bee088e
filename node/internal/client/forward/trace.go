package forward

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/shared"
)

const opForward = "forward"

// A trace reports a search to the node's observers. It begins when the request turns out not to run
// here at once. Its methods do nothing if no observer traces.
type trace struct {
	arrived time.Time
	end     func(base.Delivery) // nil unless the trace is in progress
	header  http.Header         // what the observers add to the request
	holder  string              // the name of the node of the latest attempt
	wait    time.Duration       // until that attempt
}

// traceAttempt records that the search tries another node next.
func (s *search) traceAttempt(node string) {
	t := &s.trace
	if t.end == nil {
		if !s.rt.Observers.Tracing() {
			return
		}
		t.header = http.Header{}
		t.end = s.rt.Observers.Send(s.r.Context(), base.Call{Op: opForward, Shard: s.route.Shard, Name: s.route.Key}, t.header)
	}
	t.holder, t.wait = cmp.Or(s.peers.Name(node), node), time.Since(t.arrived)
}

// traceLocalRun ends the trace of a request whose key has come to this node.
func (s *search) traceLocalRun() {
	if s.trace.end != nil {
		s.traceAttempt(s.rt.ID.Node)
		s.trace.finish(hop.Result{Outcome: hop.Answered})
	}
}

// attach returns the request for another node. It leaves r unchanged, because r may yet run here.
func (t *trace) attach(r *http.Request) *http.Request {
	if len(t.header) == 0 {
		return r
	}
	sent := *r
	sent.Header = make(http.Header, len(r.Header)+len(t.header))
	maps.Copy(sent.Header, r.Header)
	maps.Copy(sent.Header, t.header)
	return &sent
}

// finish ends the trace if it is in progress.
func (t *trace) finish(result hop.Result) {
	if t.end == nil {
		return
	}
	d := base.Delivery{Holder: t.holder, Wait: t.wait}
	switch result.Outcome {
	case hop.Answered:
	case hop.NotRun, hop.Unavailable:
		d = base.Delivery{Err: errors.Join(base.ErrNoQuorum, result.Err), Wait: time.Since(t.arrived)}
	case hop.Invalid:
		d.Err = errors.Join(base.ErrInvalid, result.Err)
	case hop.Canceled:
		d.Err, d.Abandoned = context.Canceled, true
	case hop.Unknown, hop.Interrupted:
		d.Err = errors.Join(base.ErrUnknown, result.Err)
	}
	t.end(d)
	t.end = nil
}

// traceArrival returns the context in which the server's middleware sees a request. Only a shared
// connection proves at this point that the request's header comes from a peer.
func (s *Service) traceArrival(r *http.Request) (context.Context, base.Span) {
	if !s.rt.Observers.Tracing() || !shared.Arrived(r.Context()) {
		return r.Context(), nil
	}
	return s.rt.Observers.Receive(r.Context(), base.Call{Op: opForward}, r.Header)
}
