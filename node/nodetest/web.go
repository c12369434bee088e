package nodetest

import (
	"context"
	"net"
	"sync"
	"syscall"
)

// A Web is an in-memory network for a service's own traffic, such as HTTP. Virtual time stops while
// a goroutine waits for the real network, but advances while it waits for a Web. The network faults
// of a Cluster do not affect a Web.
//
//	var web nodetest.Web
//	go server.Serve(web.Listen("app-0:80"))
//	client := &http.Client{Transport: &http.Transport{DialContext: web.DialContext}}
//
// Close the servers before the test ends, because a bubble waits for its goroutines. The zero value
// is ready to use. A Web is safe for concurrent use.
type Web struct {
	mu        sync.Mutex // guards listeners
	listeners map[string]*webListener
}

// Listen returns a listener for addr (host:port). It replaces any earlier listener at that address.
// The host name need not exist.
func (w *Web) Listen(addr string) net.Listener {
	l := &webListener{addr: webAddr(addr), conns: make(chan net.Conn), closed: make(chan struct{})}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.listeners == nil {
		w.listeners = map[string]*webListener{}
	}
	w.listeners[addr] = l
	return l
}

// DialContext connects to the listener at addr and blocks until the listener accepts. Use it in an
// http.Transport. If nothing listens at addr, the error wraps syscall.ECONNREFUSED. If ctx ends
// first, it returns the error of ctx.
func (w *Web) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	w.mu.Lock()
	l := w.listeners[addr]
	w.mu.Unlock()
	refused := &net.OpError{Op: "dial", Addr: webAddr(addr), Err: syscall.ECONNREFUSED}
	if l == nil {
		return nil, refused
	}
	here, there := net.Pipe()
	select {
	case l.conns <- &webConn{there, l.addr, webClient}:
		return &webConn{here, webClient, l.addr}, nil
	case <-l.closed:
		return nil, refused
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// webListener is a listener of a Web.
type webListener struct {
	addr   webAddr
	conns  chan net.Conn
	closed chan struct{}
	close  sync.Once // closes closed
}

func (l *webListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *webListener) Close() error {
	l.close.Do(func() { close(l.closed) })
	return nil
}

func (l *webListener) Addr() net.Addr { return l.addr }

// webClient is the address of every client. Handlers and headers such as X-Forwarded-For need a
// host and a port.
const webClient webAddr = "192.0.2.1:1024"

// webConn is one end of a connection.
type webConn struct {
	net.Conn
	local, remote webAddr
}

func (c *webConn) LocalAddr() net.Addr  { return c.local }
func (c *webConn) RemoteAddr() net.Addr { return c.remote }

// webAddr is an address in a Web.
type webAddr string

func (webAddr) Network() string { return "web" }

func (a webAddr) String() string { return string(a) }
