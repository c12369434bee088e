package shared

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/client/forward/port"
)

// maxIdleWorkers is how many goroutines of a connection wait for the next request. A new goroutine
// would spend much of a short request on growing its stack.
const maxIdleWorkers = 64

// placeholderRequest stands for a shared connection in the user's server.
//
// An http.Server knows only the requests that it has read itself. For each shared connection, the
// listener therefore gives it a pipe with this request, which lasts as long as the real requests do.
// Shutdown then waits for them, Close ends them, and they inherit the server's contexts.
const placeholderRequest = "GET /oarlock-shared-connection HTTP/1.1\r\nHost: oarlock\r\nConnection: close\r\n\r\n"

// A Server accepts shared connections. It is safe for concurrent use.
type Server struct {
	rt      *base.Runtime
	cluster func() string
	enabled atomic.Bool

	draining context.Context
	drain    context.CancelFunc
	conns    *syncx.Gate
}

// NewServer returns a server that answers that it serves no shared connections, until Enable is called.
func NewServer(rt *base.Runtime, cluster func() string) *Server {
	s := &Server{rt: rt, cluster: cluster, conns: syncx.NewGate()}
	s.draining, s.drain = context.WithCancel(context.Background())
	return s
}

// Enable records that the handler of the user's server calls Intercept.
func (s *Server) Enable() { s.enabled.Store(true) }

// Drain tells the peers to send no more requests. The returned channel is closed once they have
// received all responses and closed their connections.
func (s *Server) Drain() <-chan struct{} {
	s.drain()
	return s.conns.Close()
}

// Serve serves a connection that begins with port.SharedMark, until the connection or the node ends.
func (s *Server) Serve(conn net.Conn, l *port.Listener) {
	defer conn.Close()
	if !s.conns.Enter() {
		return
	}
	defer s.conns.Leave()
	defer context.AfterFunc(s.rt.Ctx, func() { _ = conn.Close() })() // Runs at most once.
	_ = conn.SetDeadline(time.Now().Add(s.rt.AttemptTimeout()))
	switch line, err := bufio.NewReader(conn).ReadSlice('\n'); {
	case err != nil:
	case !s.enabled.Load():
		_, _ = conn.Write([]byte{answerUnsupported})
	case string(line) != preface(s.cluster(), s.rt.ID.Node):
		_, _ = conn.Write([]byte{answerOtherNode})
	default:
		s.offer(conn, l)
	}
}

// offer gives the user's server the placeholder of a connection, and waits until both have ended.
func (s *Server) offer(conn net.Conn, l *port.Listener) {
	c := &serverConn{Addr: conn.LocalAddr(), requests: syncx.NewGate(), work: make(chan *mux.Stream), closing: l.Context()}
	c.mux = mux.New(conn, c.accept)
	defer c.mux.Close()
	here, there := net.Pipe()
	if !l.Offer(&placeholder{Conn: there, shared: c, remote: conn.RemoteAddr()}) {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer here.Close()
	defer context.AfterFunc(s.rt.Ctx, c.mux.Close)()
	var answered syncx.Signal
	wg.Go(func() { // Stops when either side closes the pipe.
		_, _ = io.WriteString(here, placeholderRequest)
		if n, _ := io.Copy(io.Discard, here); n > 0 {
			answered.Fire()
		}
	})
	select {
	case <-c.intercepted.Done():
	case <-c.mux.Done():
		return
	case <-answered.Done():
		if c.closing.Err() == nil {
			s.rt.Log.Warn("forwarded requests take the slower path, because Node.ForwardListener is served without the handler that Node.ConfigureServer has set")
			_, _ = conn.Write([]byte{answerUnsupported})
		}
		return
	}
	_, _ = conn.Write([]byte{answerAccepted}) // Run notices a broken connection.
	_ = conn.SetDeadline(time.Time{})
	defer context.AfterFunc(s.draining, c.mux.Drain)()
	c.mux.Run()
}

// Intercept reports whether r is the placeholder of a shared connection. If so, it returns once the
// connection or the listener is closed, and the connection's requests have ended.
func Intercept(w http.ResponseWriter, r *http.Request) bool {
	c, ok := r.Context().Value(http.LocalAddrContextKey).(*serverConn)
	if !ok {
		return false
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	c.server = r.Context().Value(http.ServerContextKey).(*http.Server)
	// Hijacked requests outlast the placeholder, so the end of this function must not cancel them.
	base, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer context.AfterFunc(r.Context(), cancel)()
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

// A serverConn is an accepted connection. It is also the local address of its placeholder, because that
// address reaches the handler even if the user wraps the listener.
type serverConn struct {
	net.Addr
	mux      *mux.Conn
	closing  context.Context // ends with the listener
	requests *syncx.Gate     // those that the server's Shutdown waits for
	work     chan *mux.Stream
	idle     base.Quota // the workers that wait

	intercepted syncx.Signal // fires when the fields below are set
	server      *http.Server
	base        context.Context
}

func (c *serverConn) accept(s *mux.Stream) {
	select {
	case c.work <- s:
	default:
		go c.runWorker(s) // Stops with the connection, once its handler has returned.
	}
}

func (c *serverConn) runWorker(s *mux.Stream) {
	for done := c.mux.Done(); ; c.idle.Return(1) {
		c.serve(s)
		if !c.idle.Take(1, maxIdleWorkers) {
			return
		}
		select {
		case s = <-c.work:
		case <-done:
			return
		}
	}
}

// A placeholder is the server's end of the pipe.
type placeholder struct {
	net.Conn
	shared   *serverConn
	remote   net.Addr
	answered atomic.Bool
}

func (p *placeholder) LocalAddr() net.Addr  { return p.shared }
func (p *placeholder) RemoteAddr() net.Addr { return p.remote }

func (p *placeholder) Write(b []byte) (int, error) {
	p.answered.Store(true)
	return p.Conn.Write(b)
}

// Close without an answer means that the server was closed. The shared connection must end first. A
// canceled handler could otherwise return, and its partial response would look complete.
func (p *placeholder) Close() error {
	if !p.answered.Load() {
		p.shared.mux.Close()
	}
	return p.Conn.Close()
}
