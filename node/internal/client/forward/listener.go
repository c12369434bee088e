package forward

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/oarlock/oarlock/transport"
)

var errListenerClosed = errors.New("the listener is closed")

// A listener hands the connections of a port to the user's HTTP server.
type listener struct {
	addr   portAddr
	conns  chan net.Conn
	ctx    context.Context // ends when the listener or the node is closed
	cancel context.CancelCauseFunc
}

// Listener returns the open listener of the cluster port, or a new listener if there is none.
func (s *Service) Listener() net.Listener {
	p := s.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener == nil || p.listener.ctx.Err() != nil {
		ctx, cancel := context.WithCancelCause(p.rt.Ctx)
		p.listener = &listener{addr: portAddr(p.transport.Addr()), conns: make(chan net.Conn), ctx: ctx, cancel: cancel}
	}
	return p.listener
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.ctx.Done():
		return nil, fmt.Errorf("accept forwarded requests: %w: %w", context.Cause(l.ctx), net.ErrClosed)
	}
}

func (l *listener) Close() error {
	l.cancel(errListenerClosed)
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }

// latestListener returns nil if the node has never had a listener.
func (p *port) latestListener() *listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.listener
}

// acceptLoop runs on every node. Connections to a node without a listener would otherwise fill the
// transport's backlog, and the forwarding nodes would not learn the cause.
func (p *port) acceptLoop() {
	for {
		c, err := p.transport.Accept(transport.HTTP)
		if err != nil {
			return
		}
		started := p.rt.Tasks.Go(func() { p.admit(c) }) // Stops with the first request, or with the listener.
		if !started {
			_ = c.Close()
		}
	}
}

// admit passes a connection to the listener, or closes the connection.
func (p *port) admit(raw net.Conn) {
	l := p.latestListener()
	if l == nil || l.ctx.Err() != nil {
		p.refuse(raw, portNotListening)
		return
	}
	c, ok := p.count(raw)
	if !ok {
		p.refuse(raw, portFull)
		return
	}
	if !l.awaitRequest(c) || !l.offer(c, p.rt.AttemptTimeout()) {
		_ = c.Close()
	}
}

func (p *port) refuse(c net.Conn, status byte) {
	_ = c.SetWriteDeadline(time.Now().Add(p.rt.AttemptTimeout()))
	_, _ = c.Write([]byte{status}) // The peer treats a broken connection as a refusal too.
	_ = c.Close()
}

// awaitRequest sends portReady, and reports whether a request begins. net/http dials connections that
// it may never use, and such a connection would delay http.Server.Shutdown by five seconds.
func (l *listener) awaitRequest(c *portConn) bool {
	stop := context.AfterFunc(l.ctx, func() { _ = c.Close() }) // Runs at most once.
	_, err := c.Write([]byte{portReady})
	if err == nil {
		err = c.peek()
	}
	return stop() && err == nil
}

// offer reports whether Accept took the connection in time.
func (l *listener) offer(c net.Conn, timeout time.Duration) bool {
	select {
	case l.conns <- c:
		return true
	case <-time.After(timeout):
	case <-l.ctx.Done():
	}
	return false
}

// A portAddr is the advertised address of the cluster port, which may have a host name.
type portAddr string

func (portAddr) Network() string  { return "tcp" }
func (a portAddr) String() string { return string(a) }
