package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// errAuthentication says that a dialled peer and this process do not accept each other's
// credentials, or that the connection was closed before the peer answered. The text of the error names
// the likely cause.
var errAuthentication = errors.New("secure: authentication failed")

var errNoTLS error = noTLSError{}

// A noTLSError matches errAuthentication, because a peer without credentials hangs up in this way. Its
// text claims no more than is known: a proxy in front of a dead peer does the same.
type noTLSError struct{}

func (noTLSError) Error() string {
	return "secure: the connection was closed instead of answering TLS: " +
		"the peer is down behind a proxy, is shutting down, or has no secret or certificate"
}

func (noTLSError) Unwrap() error { return errAuthentication }

// Dial opens a connection of protocol p to addr. It returns once both sides have accepted each
// other, so after an error the peer has received nothing. The error wraps errAuthentication, that of
// ctx, net.ErrClosed after Close, or the network's.
func (t *Transport) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	if t.accepts[p] == nil {
		return nil, fmt.Errorf("secure: dial: unknown protocol %d", p)
	}
	stream, s, _, err := t.dial(ctx, p, addr)
	switch {
	case t.fallsBack(err):
		t.sessions.observePlaintext(addr)
		return t.inner.Dial(ctx, p, addr)
	case err != nil:
		return nil, err
	}
	return newConn(stream, s), nil
}

// fallsBack reports whether plaintext is to be used after this error of dial.
func (t *Transport) fallsBack(err error) bool {
	return t.allowPlaintext && errors.Is(err, errNoTLS)
}

// closingTime is how long a peer that shuts down may take to close its port.
const closingTime = 100 * time.Millisecond

// dial connects and authenticates. It counts and logs a failure of authentication.
func (t *Transport) dial(ctx context.Context, p transport.Proto, addr string) (*tls.Conn, *socket, identity, error) {
	stream, s, peer, err := t.dialOnce(ctx, p, addr)
	if errors.Is(err, errNoTLS) && !t.fallsBack(err) {
		// A peer that is shutting down hangs up too, but refuses the next connection.
		select {
		case <-time.After(closingTime):
			stream, s, peer, err = t.dialOnce(ctx, p, addr)
		case <-ctx.Done():
			return nil, nil, identity{}, err
		}
	}
	if errors.Is(err, errAuthentication) && !t.fallsBack(err) {
		t.count.failedHandshakes.Add(1)
		t.warn("cannot connect to a peer", addr, "dial", errors.Unwrap(err))
	}
	return stream, s, peer, err
}

func (t *Transport) dialOnce(ctx context.Context, p transport.Proto, addr string) (*tls.Conn, *socket, identity, error) {
	raw, err := t.inner.Dial(ctx, transport.TLS, addr)
	if err != nil {
		return nil, nil, identity{}, err
	}
	s := newSocket(raw)
	stream := tls.Client(s, t.credentials.client(addr))
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	peer, err := t.handshakeDialled(stream, p)
	switch {
	case !stop():
		err = ctx.Err()
	case err == nil:
		t.sessions.observe(addr, peer)
		return stream, s, peer, nil
	case t.ctx.Err() != nil:
		err = net.ErrClosed
	case !s.handshake.broken:
		err = fmt.Errorf("%w: %w", errAuthentication, t.explain(err))
	case s.handshake.received == 0 && !errors.Is(err, os.ErrDeadlineExceeded):
		err = errNoTLS
	}
	raw.Close()
	return nil, nil, identity{}, fmt.Errorf("dial %s: %w", addr, err)
}

// handshakeDialled authenticates the acceptor, sends the hello and waits for the answer.
func (t *Transport) handshakeDialled(stream *tls.Conn, p transport.Proto) (identity, error) {
	// SetDeadline fails only on a closed socket, which the next read or write reports.
	_ = stream.SetDeadline(time.Now().Add(handshakeTimeout))
	if err := stream.Handshake(); err != nil {
		return identity{}, err
	}
	if err := t.writeHello(stream, p, diallerProof); err != nil {
		return identity{}, err
	}
	peer, err := readHello(stream)
	switch {
	case err != nil:
		return identity{}, err
	case peer.proto == refusedProto:
		return identity{}, errOtherSecret
	case peer.proto != p:
		return identity{}, errBadHello
	}
	_ = stream.SetDeadline(time.Time{})
	return peer.identity, t.credentials.checkProofs(stream, acceptorProof, peer)
}
