// Package port carries the connections of forwarded requests over the cluster port. Its Listener gives
// them to the user's HTTP server, except for the shared connections, which have their own protocol.
package port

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

// The accepting node begins each connection with one of these bytes.
const (
	portReady        byte = 1
	portNotListening byte = 2
	portFull         byte = 3
)

var (
	errNotListening = errors.New("the peer has no HTTP tag, and does not serve Node.ForwardListener")
	errPortFull     = errors.New("too many forwarded requests are open on the cluster port")
)

// SharedMark is the first byte of a shared connection. No HTTP request begins with it.
const SharedMark byte = 0

// A Port carries connections over the node's transport. It is safe for concurrent use.
type Port struct {
	rt          *base.Runtime
	transport   transport.Transport
	serveShared func(net.Conn, *Listener)
	conns       base.Quota

	mu       sync.Mutex // guards listener
	listener *Listener  // the latest, which may be closed
}

// New returns a port that passes shared connections to serveShared, which must close them and must
// return when the node stops. The caller must run AcceptLoop.
func New(rt *base.Runtime, t transport.Transport, serveShared func(net.Conn, *Listener)) *Port {
	return &Port{rt: rt, transport: t, serveShared: serveShared}
}

// Dial connects to the listener of the node at addr. It ignores the network.
func (p *Port) Dial(ctx context.Context, _, addr string) (_ net.Conn, err error) {
	// Package httpproxy limits the handshakes in progress, and net/http does not know of this handshake.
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
func (p *Port) count(c net.Conn) (_ *portConn, ok bool) {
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
