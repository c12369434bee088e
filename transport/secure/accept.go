package secure

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/oarlock/oarlock/transport"
)

const (
	handshakeTimeout = 5 * time.Second
	acceptPause      = 50 * time.Millisecond // after an error of the wrapped transport

	// linger is how long a refused peer has to read the TLS alert. Closing a socket with unread data
	// resets the connection, and the peer might never learn why it was refused.
	linger = 250 * time.Millisecond
)

var (
	errPlaintext = errors.New("the peer sends plaintext: it has no secret or certificate")
	errPending   = errors.New("too many handshakes are in progress")
	errBacklog   = errors.New("connections of this protocol are not accepted fast enough")
)

// acceptLoop hands the wrapped transport's connections of one protocol to admit, until Close.
func (t *Transport) acceptLoop(p transport.Proto, admit func(net.Conn)) {
	for {
		c, err := t.inner.AcceptContext(t.ctx, p)
		switch {
		case err == nil:
			admit(c)
		case t.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			time.Sleep(acceptPause)
		}
	}
}

func (t *Transport) admitPlaintext(c net.Conn, p transport.Proto) {
	if t.allowPlaintext {
		t.offer(c, p)
		return
	}
	t.count.failedHandshakes.Add(1)
	t.refuse(c, "plaintext", errPlaintext)
	c.Close()
}

// admit authenticates a TLS connection in the background.
func (t *Transport) admit(raw net.Conn) {
	if evicted := t.pending.Enter(raw); evicted != nil {
		t.refuse(evicted, "overload", errPending)
		evicted.Close() // which ends its handshake
	}
	t.tasks.run(func() { t.serve(raw) }) // stops after handshakeTimeout and linger, or with raw
}

// serve runs the handshake of a pending connection, and then offers or closes the connection.
func (t *Transport) serve(raw net.Conn) {
	s := newSocket(raw)
	c, p, err := t.handshakeAccepted(s)
	if err != nil && !s.handshake.broken {
		t.count.failedHandshakes.Add(1)
		t.refuse(raw, "authentication", t.explain(err))
		drain(s)
		t.pending.Leave(raw)
		raw.Close()
		return
	}
	switch {
	case !t.pending.Leave(raw): // evicted, and already counted
	case err != nil:
		t.abandoned(raw, err)
	case p != sessionProto:
		t.offer(c, p)
		return
	}
	raw.Close()
}

// handshakeAccepted authenticates the dialler and answers its hello.
func (t *Transport) handshakeAccepted(s *socket) (net.Conn, transport.Proto, error) {
	if err := s.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		s.handshake.broken = true
		return nil, 0, err
	}
	stream := tls.Server(s, t.credentials.server())
	if err := stream.Handshake(); err != nil {
		return nil, 0, err
	}
	peer, err := readHello(stream)
	if err != nil {
		return nil, 0, err
	}
	if err := t.credentials.checkProofs(stream, diallerProof, peer); err != nil {
		_ = transport.WriteFrame(stream, hello{proto: refusedProto}.encode(), maxHello)
		return nil, 0, err
	}
	if peer.proto != sessionProto && t.accepts[peer.proto] == nil {
		return nil, 0, fmt.Errorf("unknown protocol %d", peer.proto)
	}
	t.sessions.observe(peer.addr, peer.identity)
	if peer.proto == sessionProto {
		// The session must exist before the answer, which lets the dialler send packets.
		if _, err := t.openSession(stream, peer.identity, false); err != nil {
			return nil, 0, err
		}
	}
	if err := t.writeHello(stream, peer.proto, acceptorProof); err != nil {
		return nil, 0, err
	}
	_ = s.SetDeadline(time.Time{}) // fails only on a closed socket, which the next read reports
	return newConn(stream, s), peer.proto, nil
}

// drain waits briefly for a refused peer to close the connection. The socket bounds the bytes.
func drain(s *socket) {
	if s.SetDeadline(time.Now().Add(linger)) == nil {
		_, _ = io.Copy(io.Discard, s)
	}
}

// offer queues a connection for Accept, or closes it if the queue is full.
func (t *Transport) offer(c net.Conn, p transport.Proto) {
	select {
	case t.accepts[p] <- c:
	default:
		t.refuse(c, "overload", errBacklog)
		c.Close()
	}
}
