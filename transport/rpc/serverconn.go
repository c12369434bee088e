package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
)

// A serverConn is one caller's connection, and the handlers that run for it.
type serverConn struct {
	server *Server
	from   string
	framed *framedConn
	ctx    context.Context // parent of the handlers' contexts; ends when the connection breaks
	cancel context.CancelFunc
	slots  chan struct{} // one for each running handler

	mu      sync.Mutex                    // guards running
	running map[uint64]context.CancelFunc // by the call's id
}

// A task is a request in progress. Tasks are pooled with their buffers.
type task struct {
	conn   *serverConn
	msg    message
	buf    []byte // the message's body lies in it
	ctx    context.Context
	cancel context.CancelFunc
}

func newServerConn(s *Server, nc net.Conn) *serverConn {
	c := &serverConn{
		server:  s,
		from:    nc.RemoteAddr().String(),
		framed:  newFramedConn(nc, &s.opts),
		slots:   make(chan struct{}, s.opts.MaxInFlight),
		running: make(map[uint64]context.CancelFunc),
	}
	// The context is not a child of the server's. Handlers must not see it end before the connection is
	// closed, or what they then return would reach the caller as an answer.
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// readLoop starts a handler for each request until the connection breaks, then ends their contexts. It
// does not wait for them.
func (c *serverConn) readLoop() {
	defer c.cancel()
	for {
		t := c.server.tasks.Get().(*task)
		var err error
		t.msg, t.buf, err = c.framed.read(t.buf)
		if err == nil {
			err = c.receive(t)
		}
		if err != nil {
			c.framed.close(err)
			c.log(c.framed.err)
			return
		}
	}
}

// receive acts on one message. An error breaks the connection.
func (c *serverConn) receive(t *task) error {
	switch t.msg.kind {
	case kindRequest:
		return c.startHandler(t)
	case kindCancel:
		c.mu.Lock()
		cancel := c.running[t.msg.id]
		c.mu.Unlock()
		if cancel != nil {
			cancel()
		}
	case kindPing:
	default:
		return fmt.Errorf("%w: a message of kind %d from a caller", errProtocol, t.msg.kind)
	}
	c.server.recycle(t)
	return nil
}

// startHandler waits for a free slot and starts the handler.
func (c *serverConn) startHandler(t *task) error {
	select {
	case c.slots <- struct{}{}:
	case <-c.framed.done:
		return c.framed.err
	}
	t.conn = c
	if t.msg.timeout > 0 {
		t.ctx, t.cancel = context.WithTimeout(c.ctx, t.msg.timeout)
	} else {
		t.ctx, t.cancel = context.WithCancel(c.ctx)
	}
	c.mu.Lock()
	_, duplicate := c.running[t.msg.id]
	if !duplicate {
		c.running[t.msg.id] = t.cancel
	}
	c.mu.Unlock()
	if duplicate {
		t.cancel()
		return fmt.Errorf("%w: two requests with id %d", errProtocol, t.msg.id)
	}
	w := &c.server.workers
	if detached := c.server.opts.Detached; detached != nil && detached(t.msg.code) {
		w = &c.server.detached
	}
	select {
	case w.next <- t:
	default:
		// Stops when Close begins, or after a request if enough other goroutines are idle. A
		// request is over when its answer is queued or no longer awaited.
		w.wg.Go(func() { c.server.work(w, t) })
	}
	return nil
}

// work runs a task, and then those that come while it is idle.
func (s *Server) work(w *workers, t *task) {
	for {
		t.run()
		select {
		case w.idle <- struct{}{}:
		default:
			return
		}
		select {
		case t = <-w.next:
			<-w.idle
		case <-s.ctx.Done():
			return
		}
	}
}

// run runs the handler and queues its answer.
func (t *task) run() {
	c := t.conn
	body, err := c.server.handler(t.ctx, Request{Method: t.msg.code, From: c.from, Body: t.msg.body})
	m := message{kind: kindResponse, id: t.msg.id, body: body}
	if len(body) > c.server.opts.MaxBody && err == nil {
		err = fmt.Errorf("rpc: the answer has %d bytes, at most %d", len(body), c.server.opts.MaxBody)
	}
	if err != nil {
		e := toRemoteError(err)
		m = message{kind: kindError, id: t.msg.id, code: e.Code, body: []byte(e.Text[:min(len(e.Text), maxText)])}
	}
	// An error from the handler's ended context is not sent. It says nothing about the outcome, the
	// caller gives up at the same moment, and an answer would suggest that the handler had run to
	// completion. The wait for room also ends if the caller gives up or the connection breaks.
	if ended := t.ctx.Err(); ended == nil || !errors.Is(err, ended) {
		_, _, _ = c.framed.send(&m, t.ctx.Done())
	}
	c.mu.Lock()
	delete(c.running, t.msg.id)
	c.mu.Unlock()
	t.cancel()
	<-c.slots
	c.server.recycle(t)
}

// maxTaskBuffer is the largest buffer that a task keeps, because very many requests may wait in
// their handlers for a long time.
const maxTaskBuffer = 4 << 10

// recycle keeps a task for the next request.
func (s *Server) recycle(t *task) {
	buf := t.buf
	if cap(buf) > maxTaskBuffer {
		buf = nil
	}
	*t = task{buf: buf}
	s.tasks.Put(t)
}

// log logs why a connection was broken, unless it was closed normally.
func (c *serverConn) log(err error) {
	switch {
	case errors.Is(err, errProtocol):
		c.server.opts.Logger.Warn("broke a connection", "peer", c.from, "err", err)
	case !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed):
		c.server.opts.Logger.Debug("connection broken", "peer", c.from, "err", err)
	}
}
