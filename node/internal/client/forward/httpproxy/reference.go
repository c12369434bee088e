package httpproxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// The originHeader must not push a request over the owner's limit on headers, which is unknown.
const (
	// smallOrigin is the size up to which an originHeader is always sent.
	smallOrigin = 1 << 10
	// smallHead is a size of request line and header that every http.Server accepts.
	smallHead = 4 << 10
	// usualHead is the limit of many servers and proxies.
	usualHead = 8 << 10
)

var errUnfetched = errors.New("the forwarding node did not confirm the request")

// A Correction is what an attempt has learned from a node that rejected its signature.
type Correction struct {
	uri         string // as the transport sent it; empty if unknown
	noReference bool   // the node cannot call this one
}

// attachOrigin adds the signed origin to the outgoing request, or a reference for it, or both.
func (a *attempt) attachOrigin(out *http.Request, line requestLine, o *wire.ForwardOrigin) {
	// The receiver redeems a reference by an RPC to this node. A closed node still forwards but answers
	// no RPC, so it sends no reference.
	reference := a.key.takesReferences && !a.correction.noReference && a.rt.Ctx.Err() == nil
	if reference {
		a.reference = string(o.GetAttempt())
		a.origins.Store(a.reference, o)
		stub := &wire.ForwardOrigin{Attempt: o.GetAttempt(), Age: o.GetAge(), Sender: a.rt.ID.Node}
		out.Header.Set(referenceHeader, sign(a.key.secret, line.forReference(), stub))
	}
	signed := sign(a.key.secret, line, o)
	if len(signed) > smallOrigin {
		switch size := len(line.uri) + len(out.Host) + headerSize(out.Header) + len(signed); {
		case reference && size > smallHead:
			signed = unsigned
		case size > usualHead:
			o.ResponseHeader, a.out.keepsPreset = nil, true
			signed = sign(a.key.secret, line, o)
		}
	}
	out.Header.Set(originHeader, signed)
}

// forReference returns what the signature of a reference covers. No request has an empty URI, so a reference
// never passes for an originHeader.
func (l requestLine) forReference() requestLine { return requestLine{method: l.method, shard: l.shard} }

// redeem fetches the origin that a reference stands for.
func (s *Service) redeem(ctx context.Context, reference string, line requestLine) (*wire.ForwardOrigin, error) {
	stub, err := s.verifier.verify(reference, line.forReference(), s.peers.Age())
	if err != nil {
		return nil, err
	}
	// The forwarding node must get the rejection before its attempt times out.
	ctx, cancel := context.WithTimeout(ctx, s.rt.AttemptTimeout()/2)
	defer cancel()
	q, o := &wire.ForwardOriginRequest{Header: s.peers.Header(), Attempt: stub.GetAttempt()}, &wire.ForwardOrigin{}
	if err := s.peers.Call(ctx, stub.GetSender(), wire.MethodForwardOrigin, q, o); err != nil {
		return nil, fmt.Errorf("%w: %w", errUnfetched, err)
	}
	return o, nil
}

// HandleOrigin returns the origin of an attempt that still waits for its response.
func (s *Service) HandleOrigin(q *wire.ForwardOriginRequest) (*wire.ForwardOrigin, error) {
	if o, ok := s.origins.LoadAndDelete(string(q.GetAttempt())); ok {
		return o.(*wire.ForwardOrigin), nil
	}
	return nil, errors.New("no such request is in progress")
}

func headerSize(h http.Header) (size int) {
	for name, values := range h {
		for _, v := range values {
			size += len(name) + len(": ") + len(v) + len("\r\n")
		}
	}
	return size
}
