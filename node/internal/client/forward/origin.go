package forward

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"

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
	o := &wire.ForwardOrigin{
		RemoteAddr: in.RemoteAddr, Host: []byte(in.Host), Tls: describeTLS(in.TLS),
		Proto: in.Proto, ProtoMajor: int32(in.ProtoMajor), ProtoMinor: int32(in.ProtoMinor),
		ContentLength: in.ContentLength, TransferEncoding: in.TransferEncoding, Close: in.Close,
		RequestHeader: encodeHeader(changed),
	}
	if local, ok := in.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		o.LocalAddr = local.String()
	}
	return o
}

// restore returns a forwarded request as it reached the forwarding node, except for the body.
func restore(r *http.Request, o *wire.ForwardOrigin) (*http.Request, error) {
	state, err := restoreTLS(o.GetTls())
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	if local, err := netip.ParseAddrPort(o.GetLocalAddr()); err == nil {
		ctx = context.WithValue(ctx, http.LocalAddrContextKey, net.TCPAddrFromAddrPort(local))
	}
	r = withoutInternalHeaders(r.WithContext(ctx))
	r.RemoteAddr, r.Host, r.TLS = o.GetRemoteAddr(), string(o.GetHost()), state
	r.Proto, r.ProtoMajor, r.ProtoMinor = o.GetProto(), int(o.GetProtoMajor()), int(o.GetProtoMinor())
	r.ContentLength, r.TransferEncoding, r.Close = o.GetContentLength(), o.GetTransferEncoding(), o.GetClose()
	for name, values := range decodeHeader(o.GetRequestHeader()) {
		r.Header[name] = values
		if len(values) == 0 {
			delete(r.Header, name)
		}
	}
	return r, nil
}

// withoutInternalHeaders returns a copy of r with a header of its own. The handler may pass that
// header on to other requests.
func withoutInternalHeaders(r *http.Request) *http.Request {
	r = r.WithContext(r.Context())
	r.Header = r.Header.Clone()
	for _, name := range []string{forwardedHeader, shardHeader, originHeader, ticketHeader} {
		r.Header.Del(name)
	}
	return r
}

func encodeHeader(h http.Header) (fields []*wire.ForwardField) {
	for name, values := range h {
		f := &wire.ForwardField{Name: name}
		for _, v := range values {
			f.Values = append(f.Values, []byte(v))
		}
		fields = append(fields, f)
	}
	return fields
}

func decodeHeader(fields []*wire.ForwardField) http.Header {
	h := http.Header{}
	for _, f := range fields {
		var values []string
		for _, v := range f.GetValues() {
			values = append(values, string(v))
		}
		h[f.GetName()] = values
	}
	return h
}

func describeTLS(s *tls.ConnectionState) *wire.ForwardTLS {
	if s == nil {
		return nil
	}
	t := &wire.ForwardTLS{
		Version: uint32(s.Version), CipherSuite: uint32(s.CipherSuite), Curve: uint32(s.CurveID), Resumed: s.DidResume,
		ServerName: []byte(s.ServerName), Protocol: []byte(s.NegotiatedProtocol), Peer: encodeChain(s.PeerCertificates),
	}
	for _, chain := range s.VerifiedChains {
		t.Verified = append(t.Verified, encodeChain(chain))
	}
	return t
}

func restoreTLS(t *wire.ForwardTLS) (s *tls.ConnectionState, err error) {
	if t == nil {
		return nil, nil
	}
	s = &tls.ConnectionState{
		HandshakeComplete: true, DidResume: t.GetResumed(),
		Version: uint16(t.GetVersion()), CipherSuite: uint16(t.GetCipherSuite()), CurveID: tls.CurveID(t.GetCurve()),
		ServerName: string(t.GetServerName()), NegotiatedProtocol: string(t.GetProtocol()),
	}
	s.PeerCertificates, err = decodeChain(t.GetPeer())
	if err != nil {
		return nil, err
	}
	for _, c := range t.GetVerified() {
		chain, err := decodeChain(c)
		if err != nil {
			return nil, err
		}
		s.VerifiedChains = append(s.VerifiedChains, chain)
	}
	return s, nil
}

func encodeChain(chain []*x509.Certificate) *wire.ForwardChain {
	c := &wire.ForwardChain{}
	for _, cert := range chain {
		c.Certificates = append(c.Certificates, cert.Raw)
	}
	return c
}

func decodeChain(c *wire.ForwardChain) (chain []*x509.Certificate, err error) {
	for _, der := range c.GetCertificates() {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("parse the client's certificate: %w", err)
		}
		chain = append(chain, cert)
	}
	return chain, nil
}
