package forward

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/transport"
)

// maxPortConns limits the HTTP connections on the cluster port, dialed and accepted together. Many
// long streams must not keep the cluster's own connections out. docs/limits.md lists the limit.
const maxPortConns = transport.DefaultMaxConnections / 2

// The accepting node begins each connection with one of these bytes. HTTP/1.1 follows portReady.
const (
	portReady        byte = 1
	portNotListening byte = 2
	portFull         byte = 3
)

var (
	errNotListening = errors.New("the peer has no HTTP tag, and does not serve Node.ForwardListener")
	errPortFull     = errors.New("too many forwarded requests are open on the cluster port")
)

// A port carries HTTP connections over the node's transport. It is safe for concurrent use.
type port struct {
	rt        *base.Runtime
	transport transport.Transport
	conns     base.Quota

	mu       sync.Mutex // guards listener
	listener *listener  // the latest, which may be closed
}

// UseTransport lets the service send and receive requests on the cluster port. It must be called
// once, before NewHandler and Listener. The caller must run acceptLoop, which returns when t is closed.
func (s *Service) UseTransport(t transport.Transport) (acceptLoop func()) {
	s.port = &port{rt: s.rt, transport: t}
	return s.port.acceptLoop
}

// dial connects to the listener of the node at addr.
func (p *port) dial(ctx context.Context, _, addr string) (_ net.Conn, err error) {
	// A peerLimiter limits the handshakes in progress, and net/http does not know of this handshake.
	if trace := httptrace.ContextClientTrace(ctx); trace != nil {
		trace.TLSHandshakeStart()
		defer func() { trace.TLSHandshakeDone(tls.ConnectionState{}, err) }()
	}
	deadline := time.Now().Add(p.rt.AttemptTimeout())
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	raw, err := p.transport.Dial(ctx, transport.HTTP, addr)
	if err != nil {
		return nil, err
	}
	c, ok := p.count(raw)
	if !ok {
		_ = raw.Close()
		return nil, errPortFull
	}
	if err := awaitReady(c, deadline); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// awaitReady reads the accepting node's first byte.
func awaitReady(c net.Conn, deadline time.Time) error {
	_ = c.SetReadDeadline(deadline) // The read reports a closed connection.
	var status [1]byte
	if _, err := io.ReadFull(c, status[:]); err != nil {
		return fmt.Errorf("the peer has no HTTP tag, and its cluster port did not answer: %w", err)
	}
	switch status[0] {
	case portReady:
		return c.SetReadDeadline(time.Time{})
	case portFull:
		return errPortFull
	default:
		return errNotListening
	}
}

// count adds a connection to those under maxPortConns, until the result is closed.
func (p *port) count(c net.Conn) (_ *portConn, ok bool) {
	if !p.conns.Take(1, maxPortConns) {
		return nil, false
	}
	return &portConn{Conn: c, quota: &p.conns}, true
}

// A portConn is either end of an HTTP connection on the cluster port.
type portConn struct {
	net.Conn
	quota  *base.Quota
	closed atomic.Bool
	peeked []byte // what Read returns first
}

// peek waits until the peer has sent a byte.
func (c *portConn) peek() error {
	c.peeked = make([]byte, 1)
	_, err := io.ReadFull(c.Conn, c.peeked)
	return err
}

func (c *portConn) Read(b []byte) (int, error) {
	if len(c.peeked) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}

// CloseWrite lets one side of an upgraded connection finish before the other.
func (c *portConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (c *portConn) Close() error {
	if c.closed.CompareAndSwap(false, true) {
		c.quota.Return(1)
	}
	return c.Conn.Close()
}
