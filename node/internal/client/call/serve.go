package call

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxErrorText is the length to which the text of a handler's error is cut.
const maxErrorText = 4 << 10

// Serve answers a peer's request.
func (s *Service) Serve(ctx context.Context, q *wire.CallRequest) *wire.CallReply {
	reply := &wire.CallReply{Status: wire.CallReply_OK}
	if q.GetRelayTo() != "" {
		reply = s.relay(ctx, q)
	} else if q.GetMethod() != "" {
		request := Request{Method: q.GetMethod(), Key: string(q.GetKey()), Body: q.GetBody(), Metadata: q.GetMetadata(), Retried: q.GetRetried()}
		reply = s.serve(ctx, q.GetScope(), request, q.GetProbe())
	}
	// In this order, StopServing sees the time of every reply that does not announce the closing.
	s.answeredAt.Store(int64(max(s.rt.Clock.Fast(), 1)))
	reply.Closing = s.closing.Load() || reply.Closing
	return reply
}

// serve runs a request if this node holds its key, and otherwise says why not.
func (s *Service) serve(ctx context.Context, scope string, q Request, probe bool) *wire.CallReply {
	h, route := s.handler(scope, q.Method), s.Shards.route
	if h != nil && h.route.Life().Err() == nil {
		route = h.route
	} else if scope != "" { // Only a handler makes a pool known here.
		return &wire.CallReply{Status: wire.CallReply_NO_METHOD}
	}
	hold, draining := route.Enter(q.Key)
	switch {
	case draining:
		return &wire.CallReply{Status: wire.CallReply_DRAINING, Hint: route.Likely(q.Key)}
	case hold == nil:
		return &wire.CallReply{Status: wire.CallReply_NOT_OWNER, Hint: route.Likely(q.Key)}
	case h == nil:
		hold.Leave()
		return &wire.CallReply{Status: wire.CallReply_NO_METHOD}
	case probe:
		hold.Leave()
		return &wire.CallReply{Status: wire.CallReply_OK}
	}
	return s.run(ctx, s.deadlineOf(ctx), h, hold, q)
}

// deadlineOf returns the deadline of a call that begins now.
func (s *Service) deadlineOf(ctx context.Context) time.Time {
	if deadline, ok := ctx.Deadline(); ok {
		return deadline
	}
	return time.Now().Add(s.rt.Timing().Request)
}

// run runs a handler in the calling goroutine, and then leaves the hold.
func (s *Service) run(ctx context.Context, deadline time.Time, h *handler, hold router.Admission, q Request) (reply *wire.CallReply) {
	c := &handlerContext{caller: ctx, deadline: deadline, hold: hold, retried: q.Retried}
	defer c.leave()
	if !h.running.add(len(q.Body), maxRunning) {
		s.rt.Refusals.Add()
		return &wire.CallReply{
			Status: wire.CallReply_OVERLOADED,
			Body:   fmt.Appendf(nil, "the owner has reached its limit of %d running calls or %d MiB of requests for the method", maxRunning, maxBytes>>20),
		}
	}
	defer h.running.remove(len(q.Body))
	reply = &wire.CallReply{}
	defer c.end()
	err := base.Protect(s.rt.Log, base.Work{Kind: base.WorkCall, Name: q.Method, Key: q.Key}, func() error {
		h.fn(c, q, reply)
		return nil
	})
	if p, panicked := err.(*base.PanicError); panicked {
		reply.Status, reply.Body = wire.CallReply_PANICKED, []byte(p.Value)
	}
	if reply.Status != wire.CallReply_OK {
		reply.Body = reply.Body[:min(len(reply.Body), maxErrorText)]
	}
	if reply.Status == wire.CallReply_FAILED && len(reply.Declared) == 0 && c.interrupted() {
		reply.Status = wire.CallReply_UNKNOWN // The error is no answer: the handler was cut short.
	}
	return reply
}
