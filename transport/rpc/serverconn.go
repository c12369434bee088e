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
	link   *link
	ctx    context.Context // parent of the handlers' contexts; ends when the link breaks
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
		link:    newLink(nc, &s.o),
		slots:   make(chan struct{}, s.o.MaxInFlight),
		running: make(map[uint64]context.CancelFunc),
	}
	// The context is not a child of the server's. Handlers must not see it end before the link is
	// closed, or what they then return would reach the caller as an answer.
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// readLoop starts a handler for each request until the link breaks, then ends their contexts. It
// does not wait for them.
func (c *serverConn) readLoop() {
	defer c.cancel()
	for {
		k := c.server.tasks.Get().(*task)
		var err error
		k.msg, k.buf, err = c.link.read(k.buf)
		if err == nil {
			err = c.receive(k)
		}
		if err != nil {
			c.link.close(err)
			c.log(c.link.err)
			return
		}
	}
}

// receive acts on one message. An error breaks the link.
func (c *serverConn) receive(k *task) error {
	switch k.msg.kind {
	case kindRequest:
		return c.begin(k)
	case kindCancel:
		c.mu.Lock()
		cancel := c.running[k.msg.id]
		c.mu.Unlock()
		if cancel != nil {
			cancel()
		}
	case kindPing:
	default:
		return fmt.Errorf("%w: a message of kind %d from a caller", errProtocol, k.msg.kind)
	}
	c.server.recycle(k)
	return nil
}

// begin waits for a free slot and starts the handler.
func (c *serverConn) begin(k *task) error {
	select {
	case c.slots <- struct{}{}:
	case <-c.link.done:
		return c.link.err
	}
	k.conn = c
	if k.msg.timeout > 0 {
		k.ctx, k.cancel = context.WithTimeout(c.ctx, k.msg.timeout)
	} else {
		k.ctx, k.cancel = context.WithCancel(c.ctx)
	}
	c.mu.Lock()
	_, twice := c.running[k.msg.id]
	if !twice {
		c.running[k.msg.id] = k.cancel
	}
	c.mu.Unlock()
	if twice {
		k.cancel()
		return fmt.Errorf("%w: two requests with id %d", errProtocol, k.msg.id)
	}
	select {
	case c.server.next <- k:
	default:
		// Stops when Close begins, or after a request if enough other goroutines are idle. A
		// request is over when its answer is queued or no longer awaited. Close waits for it.
		c.server.wg.Go(func() { c.server.work(k) })
	}
	return nil
}

// work runs a task, and then those that come while it is idle.
func (s *Server) work(k *task) {
	for {
		k.run()
		select {
		case s.idle <- struct{}{}:
		default:
			return
		}
		select {
		case k = <-s.next:
			<-s.idle
		case <-s.ctx.Done():
			return
		}
	}
}

// run runs the handler and queues its answer.
func (k *task) run() {
	c := k.conn
	body, err := c.server.h(k.ctx, Request{Method: k.msg.code, From: c.from, Body: k.msg.body})
	m := message{kind: kindResponse, id: k.msg.id, body: body}
	if len(body) > c.server.o.MaxBody && err == nil {
		err = fmt.Errorf("rpc: the answer has %d bytes, at most %d", len(body), c.server.o.MaxBody)
	}
	if err != nil {
		e := remote(err)
		m = message{kind: kindError, id: k.msg.id, code: e.Code, body: []byte(e.Text[:min(len(e.Text), maxText)])}
	}
	// An error from the handler's ended context is not sent. It says nothing about the outcome, the
	// caller gives up at the same moment, and an answer would suggest that the handler had run to
	// completion. The wait for room also ends if the caller gives up or the link breaks.
	if ended := k.ctx.Err(); ended == nil || !errors.Is(err, ended) {
		_, _, _ = c.link.send(&m, k.ctx.Done())
	}
	c.mu.Lock()
	delete(c.running, k.msg.id)
	c.mu.Unlock()
	k.cancel()
	<-c.slots
	c.server.recycle(k)
}

// keepRequest is the largest buffer that a task keeps, because very many requests may wait in their
// handlers for a long time.
const keepRequest = 4 << 10

// recycle keeps a task for the next request.
func (s *Server) recycle(k *task) {
	buf := k.buf
	if cap(buf) > keepRequest {
		buf = nil
	}
	*k = task{buf: buf}
	s.tasks.Put(k)
}

// log logs why a link was broken, unless it was closed normally.
func (c *serverConn) log(err error) {
	switch {
	case errors.Is(err, errProtocol):
		c.server.o.Logger.Warn("broke a connection", "peer", c.from, "err", err)
	case !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed):
		c.server.o.Logger.Debug("connection broken", "peer", c.from, "err", err)
	}
}
