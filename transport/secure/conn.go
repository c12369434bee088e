package secure

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// maxHandshakeBytes is how much a peer may send before it is authenticated. A handshake with a long
// chain of RSA certificates takes about 10 KiB.
const maxHandshakeBytes = 64 << 10

var errHandshakeTooLarge = errors.New("the handshake is too large")

// A conn is an authenticated connection.
type conn struct {
	net.Conn // the TLS stream
	socket   *socket
}

var _ transport.SteadyWriter = (*conn)(nil)

func newConn(stream *tls.Conn, s *socket) *conn {
	s.handshake = nil
	return &conn{Conn: stream, socket: s}
}

// Close closes the socket. It avoids tls.Conn.Close, which writes an alert and blocks for up to
// five seconds if the peer does not read.
func (c *conn) Close() error { return c.socket.Close() }

// CloseWrite ends the outgoing stream.
func (c *conn) CloseWrite() error { return c.Conn.(*tls.Conn).CloseWrite() }

// WriteSteadily implements transport.SteadyWriter. It must not run concurrently with other writes.
func (c *conn) WriteSteadily(b []byte, stall time.Duration) error {
	c.socket.stall.Store(int64(stall))
	defer c.socket.stall.Store(0)
	_, err := c.Write(b)
	return err
}

// A socket is the connection below TLS.
type socket struct {
	net.Conn
	stall     atomic.Int64 // a time.Duration while WriteSteadily runs, otherwise zero
	handshake *progress    // nil once the peer is authenticated
}

// progress records what happened on a socket during the handshake.
type progress struct {
	received int  // bytes
	broken   bool // a read or write failed, so the network is to blame for a failed handshake
}

func newSocket(c net.Conn) *socket { return &socket{Conn: c, handshake: &progress{}} }

func (s *socket) Read(b []byte) (int, error) {
	p := s.handshake
	if p == nil {
		return s.Conn.Read(b)
	}
	if p.received >= maxHandshakeBytes {
		return 0, errHandshakeTooLarge
	}
	n, err := s.Conn.Read(b[:min(len(b), maxHandshakeBytes-p.received)])
	p.received += n
	p.broken = p.broken || err != nil
	return n, err
}

func (s *socket) Write(b []byte) (int, error) {
	if stall := time.Duration(s.stall.Load()); stall > 0 {
		if err := transport.WriteSteadily(s.Conn, b, stall); err != nil {
			return 0, err
		}
		return len(b), nil
	}
	n, err := s.Conn.Write(b)
	if err != nil && s.handshake != nil {
		s.handshake.broken = true
	}
	return n, err
}
