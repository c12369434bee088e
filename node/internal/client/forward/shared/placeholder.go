package shared

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/internal/client/forward/port"
)

const placeholderURL = "http://oarlock/oarlock-shared-connection"

// A placeholder stands for a shared connection in the user's server.
//
// An http.Server knows only the requests that it has read itself. For each shared connection, the
// listener therefore gives it a pipe with one request, which lasts as long as the real requests do.
// Shutdown then waits for them, Close ends them, and they inherit the values of the server's contexts.
type placeholder struct {
	net.Conn
	shared *serverConn
	remote net.Addr
}

func (p *placeholder) LocalAddr() net.Addr  { return p.shared }
func (p *placeholder) RemoteAddr() net.Addr { return p.remote }

// Close ends the real requests if the server is being closed, which closes its listeners first. Any
// other caller, such as a handler, means one client's connection, so the requests may finish.
func (p *placeholder) Close() error {
	switch c := p.shared; {
	case !c.held.Load():
	case c.closing.Err() != nil:
		c.mux.Close()
	default:
		c.mux.Drain()
	}
	return p.Conn.Close()
}

// sendPlaceholder sends the placeholder's request, and reports whether the server has responded. A server
// closes a connection whose protocol it does not serve, so HTTP/2 is tried after HTTP/1.
func (c *serverConn) sendPlaceholder(ctx context.Context, l *port.Listener, remote net.Addr) bool {
	for _, http2 := range []bool{false, true} {
		here, there := net.Pipe()
		if syncx.IsClosed(c.intercepted.Done()) || !l.Offer(&placeholder{Conn: there, shared: c, remote: remote}) {
			return false
		}
		if requestOver(ctx, here, http2) == nil {
			return true
		}
	}
	return false
}

func requestOver(ctx context.Context, pipe net.Conn, http2 bool) error {
	defer pipe.Close()
	transport := &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return pipe, nil },
		Protocols:   new(http.Protocols), DisableKeepAlives: true,
	}
	transport.Protocols.SetHTTP1(!http2)
	transport.Protocols.SetUnencryptedHTTP2(http2)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, placeholderURL, http.NoBody)
	if err != nil {
		return err
	}
	res, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	return res.Body.Close()
}

// Intercept reports whether r is the request of a placeholder. If so, it returns once the shared
// connection or the listener is closed, and the connection's requests have ended.
func Intercept(w http.ResponseWriter, r *http.Request) bool {
	c, ok := r.Context().Value(http.LocalAddrContextKey).(*serverConn)
	if !ok {
		return false
	}
	if !c.claimed.CompareAndSwap(false, true) { // The program has closed an earlier placeholder at its start.
		return true
	}
	c.held.Store(true)
	defer c.held.Store(false)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	c.server, _ = r.Context().Value(http.ServerContextKey).(*http.Server)
	// The requests come from many clients, so the end of one connection's context must not cancel them.
	base, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer context.AfterFunc(inflight.BaseContext(r.Context()), cancel)()
	c.base = context.WithValue(base, http.LocalAddrContextKey, c.Addr)
	c.intercepted.Fire()
	select {
	case <-c.closing.Done():
	case <-c.mux.Done():
	}
	c.mux.Drain()
	<-c.requests.Close()
	return true
}
