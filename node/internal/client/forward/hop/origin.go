package hop

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// Describe returns the client's connection of a request, with the given request headers.
func Describe(in *http.Request, header http.Header) *wire.ForwardOrigin {
	o := &wire.ForwardOrigin{
		RemoteAddr: in.RemoteAddr, Host: []byte(in.Host), Tls: describeTLS(in.TLS),
		Proto: in.Proto, ProtoMajor: int32(in.ProtoMajor), ProtoMinor: int32(in.ProtoMinor),
		ContentLength: in.ContentLength, TransferEncoding: in.TransferEncoding, Close: in.Close,
		RequestHeader: EncodeHeader(header),
	}
	if local, ok := in.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		o.LocalAddr = local.String()
	}
	return o
}

// RestoreConnection returns a copy of in with the client's connection, and a context derived from ctx.
func RestoreConnection(ctx context.Context, in *http.Request, o *wire.ForwardOrigin) (*http.Request, error) {
	state, err := restoreTLS(o.GetTls())
	if err != nil {
		return nil, err
	}
	if local, err := netip.ParseAddrPort(o.GetLocalAddr()); err == nil {
		ctx = context.WithValue(ctx, http.LocalAddrContextKey, net.TCPAddrFromAddrPort(local))
	}
	r := in.WithContext(ctx) // Reusing the parameter would move the caller's request to the heap.
	r.RemoteAddr, r.Host, r.TLS = o.GetRemoteAddr(), string(o.GetHost()), state
	r.Proto, r.ProtoMajor, r.ProtoMinor = o.GetProto(), int(o.GetProtoMajor()), int(o.GetProtoMinor())
	r.ContentLength, r.TransferEncoding, r.Close = o.GetContentLength(), o.GetTransferEncoding(), o.GetClose()
	return r, nil
}

// ParseAddr returns a *net.TCPAddr if text is an IP address with a port.
func ParseAddr(text string) net.Addr {
	if addr, err := netip.ParseAddrPort(text); err == nil {
		return net.TCPAddrFromAddrPort(addr)
	}
	return textAddr(text)
}

type textAddr string

func (textAddr) Network() string  { return "tcp" }
func (a textAddr) String() string { return string(a) }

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
