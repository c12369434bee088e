package forward

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"
	"weak"

	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// probePeriod is how long after its last refusal a peer is probed before each attempt.
	probePeriod = 2 * time.Second
	// recheckInterval is how often an attempt is sent although its probe was refused. The peer may
	// have replaced the handler that answers the probes.
	recheckInterval = time.Second
)

// refusals remembers that a peer has recently refused a request. The zero value is ready.
type refusals struct {
	mu      sync.Mutex // guards the fields below
	handler string     // the ID of the peer's handler, or "" if there is none to probe
	last    time.Time  // of any refusal
	checked time.Time  // of the last refusal over HTTP, or the last recheck
}

// set records the handler that refused a request over HTTP. With "", probing stops.
func (r *refusals) set(handler string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handler, r.last, r.checked = handler, time.Now(), time.Now()
}

// recent returns the handler to probe, or "".
func (r *refusals) recent() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handler != "" && time.Since(r.last) > probePeriod {
		r.handler = ""
	}
	return r.handler
}

// probed records a refused probe, and reports whether the attempt should be sent anyway.
func (r *refusals) probed() (recheck bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = time.Now()
	if recheck = r.last.Sub(r.checked) >= recheckInterval; recheck {
		r.checked = r.last
	}
	return recheck
}

// probe reports whether the peer would refuse the attempt. It asks only a peer that has recently
// refused a request, and asks by RPC, because each refusal over HTTP closes a connection.
func (a *attempt) probe(ctx context.Context, key string) (refused bool) {
	refusals := &a.slot.link.refusals
	handler := refusals.recent()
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
		refusals.set("")
		return false
	case !reply.GetRefused():
		return false
	}
	a.result.hint, a.recheck = reply.GetHint(), refusals.probed()
	return !a.recheck
}

// register lets peers probe f for as long as the program uses it.
func (s *Service) register(f *Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.handlers, func(_ string, h weak.Pointer[Handler]) bool { return h.Value() == nil })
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
	cl, err := f.cfg.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	route := f.routeOf(string(q.GetKey()), cl)
	if o := route.Enter(); o != nil {
		o.Leave()
		return &wire.ForwardProbeReply{}, nil
	}
	return &wire.ForwardProbeReply{Refused: true, Hint: route.Likely()}, nil
}
