// Package portmux divides the connections of one port between HTTP/1 and HTTP/2. gRPC can then use
// its own transport, which is much faster than serving it through net/http.
package portmux

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	http2Method  = "PRI" // begins the preface of HTTP/2
	startTimeout = 10 * time.Second
	acceptPause  = 100 * time.Millisecond
)

// A Mux is a port with a listener for each protocol. Closing either listener closes the port.
type Mux struct {
	HTTP1, HTTP2 *Listener

	port    net.Listener
	log     hclog.Logger
	ctx     context.Context // ends in Close
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// New takes over a port. It terminates TLS, unless config is nil.
func New(port net.Listener, config *tls.Config, log hclog.Logger) *Mux {
	if config != nil {
		port = tls.NewListener(port, withProtocols(config))
	}
	m := &Mux{port: port, log: log}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.HTTP1 = &Listener{m, make(chan net.Conn)}
	m.HTTP2 = &Listener{m, make(chan net.Conn)}
	m.running.Go(m.accept) // Stops in Close.
	return m
}

// withProtocols prefers HTTP/1, so that only gRPC clients, which offer nothing else, get HTTP/2.
func withProtocols(config *tls.Config) *tls.Config {
	if config == nil {
		return nil
	}
	config = config.Clone()
	config.NextProtos = []string{"http/1.1", "h2"}
	if get := config.GetConfigForClient; get != nil {
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c, err := get(hello)
			return withProtocols(c), err
		}
	}
	return config
}

// Close closes the port, and the connections that no listener has accepted yet.
func (m *Mux) Close() {
	m.cancel()
	_ = m.port.Close() // It may be closed already.
	m.running.Wait()
}

// Done returns a channel that Close closes.
func (m *Mux) Done() <-chan struct{} { return m.ctx.Done() }

func (m *Mux) accept() {
	for m.ctx.Err() == nil {
		conn, err := m.port.Accept()
		if err == nil {
			m.running.Go(func() { m.route(conn) }) // Stops in Close at the latest.
		} else if m.ctx.Err() == nil {
			m.log.Warn("cannot accept an etcd client", "err", err)
			time.Sleep(acceptPause) // The process may have run out of descriptors.
		}
	}
}

// route passes a connection to the listener that its first bytes select.
func (m *Mux) route(conn net.Conn) {
	ctx, cancel := context.WithTimeout(m.ctx, startTimeout)
	defer cancel()
	keepOpen := context.AfterFunc(ctx, func() { _ = conn.Close() })
	reader := bufio.NewReaderSize(conn, len(http2Method))
	first, err := reader.Peek(len(http2Method))
	if err != nil {
		m.log.Debug("an etcd client sent no request", "peer", conn.RemoteAddr(), "err", err)
		return
	}
	l := m.HTTP1
	if string(first) == http2Method {
		l = m.HTTP2
	}
	select {
	case l.conns <- peekedConn{conn, reader}:
		keepOpen()
	case <-ctx.Done():
	}
}

type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// A Listener accepts the connections of one protocol.
type Listener struct {
	mux   *Mux
	conns chan net.Conn
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.mux.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.mux.port.Addr() }

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.mux.Close()
	return nil
}
