package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// describe returns what the owner needs to turn the request out back into the request in.
func describe(in, out *http.Request) *wire.ForwardOrigin {
	// The transport may change these two fields later.
	changed := http.Header{"Connection": in.Header["Connection"], "Content-Length": in.Header["Content-Length"]}
	for _, h := range []http.Header{in.Header, out.Header} {
		for name := range h {
			if !slices.Equal(in.Header[name], out.Header[name]) {
				changed[name] = in.Header[name]
			}
		}
	}
	return hop.Describe(in, changed)
}

// restore returns a forwarded request as it reached the forwarding node, except for the body.
func restore(r *http.Request, o *wire.ForwardOrigin) (*http.Request, error) {
	r, err := hop.RestoreConnection(r.Context(), r, o)
	if err != nil {
		return nil, err
	}
	r = WithoutInternalHeaders(r)
	for name, values := range hop.DecodeHeader(o.GetRequestHeader()) {
		r.Header[name] = values
		if len(values) == 0 {
			delete(r.Header, name)
		}
	}
	return r, nil
}

// WithoutInternalHeaders returns r, or a copy without the headers of this protocol. The handler may pass
// the header on to other requests.
func WithoutInternalHeaders(r *http.Request) *http.Request {
	internal := []string{forwardedHeader, shardHeader, originHeader, referenceHeader}
	if !slices.ContainsFunc(internal, func(name string) bool { return r.Header[name] != nil }) {
		return r
	}
	r = r.WithContext(r.Context())
	r.Header = r.Header.Clone()
	for _, name := range internal {
		delete(r.Header, name)
	}
	return r
}

// ClusterOf returns the cluster of the node that claims to have forwarded r, or "".
func ClusterOf(r *http.Request) string { return r.Header.Get(forwardedHeader) }

// verified is the origin of a request whose signature RestoreConnection has used up.
type verified struct {
	marks  http.Header // the headers that make it a forwarded request
	origin *wire.ForwardOrigin
}

type verifiedKey struct{}

// RestoreConnection lets middleware see the client's connection of a signed request. It returns any
// other request unchanged. If the signature is wrong, it responds and returns nil.
func (s *Service) RestoreConnection(w http.ResponseWriter, sent *http.Request) *http.Request {
	if sent.Header[originHeader] == nil || ClusterOf(sent) != s.peers.Cluster() {
		return sent
	}
	r, origin, err := s.authenticate(sent)
	if err != nil {
		s.reject(w, sent, err)
		return nil
	}
	marks := http.Header{}
	for _, name := range []string{forwardedHeader, shardHeader, originHeader, "Accept-Encoding"} {
		marks[name] = sent.Header[name]
	}
	maps.Copy(r.Header, marks)
	return r.WithContext(context.WithValue(r.Context(), verifiedKey{}, verified{marks, origin}))
}

// RestoreMarks returns r with the headers of this protocol, if middleware has removed them.
func RestoreMarks(r *http.Request) *http.Request {
	v, ok := r.Context().Value(verifiedKey{}).(verified)
	if !ok || ClusterOf(r) != "" {
		return r
	}
	r = r.Clone(r.Context())
	maps.Copy(r.Header, v.marks)
	return r
}

// authenticate returns a signed request as the handler should see it.
func (s *Service) authenticate(sent *http.Request) (*http.Request, *wire.ForwardOrigin, error) {
	origin, err := s.originOf(sent)
	if err != nil {
		return nil, nil, err
	}
	r, err := restore(sent, origin)
	return r, origin, err
}

func (s *Service) originOf(sent *http.Request) (*wire.ForwardOrigin, error) {
	signature := sent.Header.Get(originHeader)
	if v, ok := sent.Context().Value(verifiedKey{}).(verified); ok && v.marks.Get(originHeader) == signature {
		return v.origin, nil
	}
	line := requestLine{sent.Method, cmp.Or(sent.RequestURI, sent.URL.RequestURI()), sent.Header.Get(shardHeader)}
	origin, err := s.verifier.verify(signature, line, s.peers.Age())
	if reference := sent.Header.Get(referenceHeader); reference != "" && errors.Is(err, errSignature) {
		return s.redeem(sent.Context(), reference, line)
	}
	return origin, err
}

func (s *Service) reject(w http.ResponseWriter, sent *http.Request, cause error) {
	s.rt.DirectLog.Debug("forwarded request was rejected", "addr", sent.RemoteAddr, "err", cause)
	respondRejected(w, cause)
}
