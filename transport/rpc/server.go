package rpc

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// A Request is what a handler gets.
type Request struct {
	Method uint16
	From   string // the caller's remote address; its identity must be in the body
	Body   []byte // valid until the handler returns; copy what must outlive it
}

// A Handler answers one request, in its own goroutine. ctx ends when the caller's deadline passes
// (it is sent as a relative timeout), the caller gives up, the connection breaks or the server
// closes. The returned body may be the request's, and must not be modified afterwards. An error
// reaches the caller as a RemoteError. A panic is not recovered.
type Handler func(ctx context.Context, r Request) (body []byte, err error)

// A Server accepts connections of protocol RPC and runs a handler for each request. Create it with
// Serve and stop it with Close.
type Server struct {
	transport transport.Transport
	handler   Handler
	opts      Options
	ctx       context.Context // ends when Close begins
	cancel    context.CancelFunc
	tasks     sync.Pool // of *task
	workers   workers
	detached  workers // Close does not wait for these
	wg        sync.WaitGroup
}

// workers are the goroutines that run handlers.
type workers struct {
	next chan *task    // to an idle goroutine
	idle chan struct{} // has an element for each idle goroutine
	wg   *sync.WaitGroup
}

func newWorkers(wg *sync.WaitGroup) workers {
	return workers{next: make(chan *task), idle: make(chan struct{}, maxIdle), wg: wg}
}

// maxIdle is how many goroutines are kept for later requests, because a new goroutine has to grow
// its stack first.
const maxIdle = 64

// acceptBackoff is how long the server waits after an Accept error while the transport is open.
const acceptBackoff = 50 * time.Millisecond

// Serve starts answering the calls that arrive at t with h. It does not block. Close the server
// before closing t. Closing t stops the server from accepting, but only Close ends all its
// goroutines.
func Serve(t transport.Transport, h Handler, o *Options) *Server {
	s := &Server{transport: t, handler: h, opts: o.withDefaults()}
	s.workers, s.detached = newWorkers(&s.wg), newWorkers(new(sync.WaitGroup))
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.tasks.New = func() any { return new(task) }
	// Stops when Close begins or t is closed; Close waits for it.
	s.wg.Go(s.acceptLoop)
	return s
}

// Close stops accepting, breaks all connections, ends the contexts of the handlers and waits for
// them and for all goroutines of the server, except those of [Options.Detached]. The callers see an
// interrupted call. Close is idempotent, and must not be called from a handler that it waits for.
func (s *Server) Close() error {
	s.cancel()
	s.wg.Wait()
	return nil
}

func (s *Server) acceptLoop() {
	for {
		nc, err := transport.AcceptContext(s.ctx, s.transport, transport.RPC)
		switch {
		case err == nil && s.ctx.Err() == nil:
			s.start(nc)
		case err == nil:
			_ = nc.Close()
			return
		case s.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			s.opts.Logger.Warn("cannot accept calls, trying again", "err", err)
			s.sleep(acceptBackoff)
		}
	}
}

// sleep waits, but not beyond Close.
func (s *Server) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.ctx.Done():
	}
}

// start serves one connection.
func (s *Server) start(nc net.Conn) {
	c := newServerConn(s, nc)
	// Close breaks the connection through this callback, which is removed if the connection breaks first.
	stop := context.AfterFunc(s.ctx, func() { c.framed.close(net.ErrClosed) })
	// Stops when the connection breaks, at the latest at Close, which waits for it.
	s.wg.Go(func() { c.framed.writeLoop(func() {}) })
	// Stops when the connection breaks, at the latest at Close, which waits for it.
	s.wg.Go(func() {
		defer stop()
		c.readLoop()
	})
}
