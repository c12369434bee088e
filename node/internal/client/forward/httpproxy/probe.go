package httpproxy

import (
	"context"
	"errors"
	"maps"
	"weak"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// probe reports whether the peer would refuse the attempt. It asks only a peer that has recently
// refused a request, and asks by RPC, because each refusal over HTTP closes a connection.
func (a *attempt) probe(ctx context.Context, key string) (refused bool) {
	refusals := &a.limiter.refusals
	handler := refusals.toProbe()
	if handler == "" {
		return false
	}
	call, cancel := context.WithTimeout(ctx, a.rt.AttemptTimeout()/4)
	defer cancel()
	q, reply := &wire.ForwardProbeRequest{Header: a.peers.Header(), Handler: []byte(handler), Key: []byte(key)}, &wire.ForwardProbeReply{}
	err := a.peers.Call(call, a.node, wire.MethodForwardProbe, q, reply)
	switch {
	case ctx.Err() != nil:
		return true
	case err != nil: // HTTP may still work, for example if either node is closed.
		refusals.stopProbing()
		return false
	case !reply.GetRefused():
		a.welcome = true
		return false
	}
	a.result.Hint, a.recheck = reply.GetHint(), refusals.probed()
	return !a.recheck
}

// register lets peers probe f for as long as the program uses it.
func (s *Service) register(f *Endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.handlers, func(_ string, h weak.Pointer[Endpoint]) bool { return h.Value() == nil })
	s.handlers[f.id] = weak.Make(f)
}

// HandleProbe answers whether a handler would refuse a request for a key. It runs nothing.
func (s *Service) HandleProbe(ctx context.Context, q *wire.ForwardProbeRequest) (*wire.ForwardProbeReply, error) {
	s.mu.Lock()
	f := s.handlers[string(q.GetHandler())].Value()
	s.mu.Unlock()
	if f == nil {
		return nil, errors.New("no such handler")
	}
	route, err := f.cfg.RouteOf(ctx, string(q.GetKey()))
	if err != nil {
		return nil, err
	}
	if o, _ := route.Enter(route.Key); o != nil {
		o.Leave()
		return &wire.ForwardProbeReply{}, nil
	}
	return &wire.ForwardProbeReply{Refused: true, Hint: route.Likely(route.Key)}, nil
}
