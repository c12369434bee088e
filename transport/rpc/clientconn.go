package rpc

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

// A clientConn is a client's connection to one address, and the calls that wait for an answer on
// it.
type clientConn struct {
	client *Client
	addr   string
	link   *link
	looked time.Time // time of creation or of the last DNS lookup; used by the writer

	mu     sync.Mutex       // guards the fields below
	calls  map[uint64]*call // by id
	lastID uint64
	used   time.Time // when the last call ended
	left   bool      // new calls go over another connection
	broken error     // why there will be no more calls
}

// A call waits for a single answer. Calls are pooled.
type call struct {
	answer chan answer // one slot
}

type answer struct {
	body []byte
	err  *RemoteError
	cut  error // the connection broke
}

func newClientConn(c *Client, nc net.Conn, addr string) *clientConn {
	now := time.Now()
	return &clientConn{client: c, addr: addr, link: newLink(nc, &c.o), looked: now, calls: make(map[uint64]*call), used: now}
}

// call sends m and waits. It returns an unwrapped errRetired if the connection had already ended.
func (c *clientConn) call(ctx context.Context, m message) ([]byte, error) {
	w := c.client.calls.Get().(*call)
	if m.id = c.enter(w); m.id == 0 {
		c.client.calls.Put(w)
		// The goroutine that noticed the end also drops the connection, but it must be gone before
		// the caller looks for another one.
		c.client.drop(c)
		return nil, errRetired
	}
	at, stopped, err := c.link.send(&m, ctx.Done())
	switch {
	case stopped:
		err = ctx.Err()
		fallthrough
	case err != nil:
		c.leave(m.id, w)
		return nil, notSent(c.addr, err)
	}
	select {
	case a := <-w.answer:
		c.client.calls.Put(w)
		return c.result(a, at)
	case <-ctx.Done():
		return c.abandon(ctx, m.id, w, at)
	}
}

// result turns an answer into what Call returns.
func (c *clientConn) result(a answer, at ticket) ([]byte, error) {
	switch {
	case a.cut != nil && c.link.out.retract(at):
		return nil, notSent(c.addr, a.cut)
	case a.cut != nil:
		return nil, interrupted(c.addr, a.cut)
	case a.err != nil:
		return nil, a.err
	}
	return a.body, nil
}

// abandon ends a call whose context has ended. It retracts the request if it is still queued, and
// otherwise sends a cancellation.
func (c *clientConn) abandon(ctx context.Context, id uint64, w *call, at ticket) ([]byte, error) {
	if a, answered := c.leave(id, w); answered {
		return c.result(a, at)
	}
	if c.link.out.retract(at) {
		return nil, notSent(c.addr, ctx.Err())
	}
	// The cancellation is queued even if the outbox is full, because it is small and there is at
	// most one per sent request. A broken link refuses it and does not need it.
	_, _, _ = c.link.out.put(&message{kind: kindCancel, id: id}, true)
	return nil, interrupted(c.addr, ctx.Err())
}

// enter registers a call and returns its id, or 0 if the connection has ended.
func (c *clientConn) enter(w *call) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken != nil {
		return 0
	}
	c.lastID++
	c.calls[c.lastID] = w
	return c.lastID
}

// leave withdraws a call and returns it to the pool. If the answer arrived first, leave returns it.
func (c *clientConn) leave(id uint64, w *call) (a answer, answered bool) {
	c.mu.Lock()
	_, waiting := c.calls[id]
	delete(c.calls, id)
	c.used = time.Now()
	c.mu.Unlock()
	if !waiting {
		a = <-w.answer // it was put there before the call was taken out
	}
	c.client.calls.Put(w)
	return a, !waiting
}

// readLoop hands out answers until the link breaks, then ends all calls.
func (c *clientConn) readLoop() {
	var buf []byte
	for {
		m, b, err := c.link.read(buf)
		if err != nil {
			c.end(err)
			return
		}
		buf = b
		switch m.kind {
		case kindResponse:
			body := m.body
			if cap(b) > keepSize {
				buf = nil // too large to keep: the caller may have it
			} else {
				body = bytes.Clone(body)
			}
			c.deliver(m.id, answer{body: body})
		case kindError:
			c.deliver(m.id, answer{err: &RemoteError{Code: m.code, Text: string(m.body)}})
		case kindPing:
		default:
			c.end(errProtocol)
			return
		}
	}
}

// deliver gives an answer to its call, unless the caller has left.
func (c *clientConn) deliver(id uint64, a answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.calls[id]
	if w == nil {
		return
	}
	delete(c.calls, id)
	w.answer <- a
	if len(c.calls) == 0 {
		c.used = time.Now()
	}
}

// end breaks the link and ends all calls.
func (c *clientConn) end(err error) {
	c.link.close(err)
	err = c.link.err // the first reason, if there was one
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken == nil {
		c.broken = err
	}
	for id, w := range c.calls {
		delete(c.calls, id)
		w.answer <- answer{cut: err}
	}
	switch {
	case errors.Is(err, errProtocol):
		c.client.o.Logger.Warn("broke a connection", "peer", c.addr, "err", err)
	case !errors.Is(err, errIdle) && !errors.Is(err, net.ErrClosed):
		c.client.o.Logger.Debug("connection broken", "peer", c.addr, "err", err)
	}
}

// tend runs at each tick of the writer.
func (c *clientConn) tend() {
	c.retireIdle()
	if c.client.o.Lookup != nil && time.Since(c.looked) >= c.client.o.Idle {
		c.looked = time.Now()
		c.client.wg.Go(c.follow) // stops with the link at the latest; Close waits for it
	}
}

// retireIdle closes the connection if it has no calls and has been idle for long or replaced.
func (c *clientConn) retireIdle() {
	c.mu.Lock()
	idle := len(c.calls) == 0 && (c.left || time.Since(c.used) >= c.client.o.Idle)
	if idle && c.broken == nil {
		c.broken = errIdle // from here on no call enters
	}
	c.mu.Unlock()
	if idle {
		c.link.close(errIdle)
	}
}

// follow retires the connection if its host name now resolves to another address. Calls in progress
// finish on it. Otherwise a node that took over the old address could answer without knowing that
// another node is meant.
func (c *clientConn) follow() {
	if !c.moved() {
		return
	}
	c.mu.Lock()
	again := c.left
	c.left = true
	c.mu.Unlock()
	if again {
		return
	}
	c.client.drop(c)
	select {
	case <-c.link.done:
	case <-c.client.ctx.Done(): // Close does not see dropped connections
		c.link.close(net.ErrClosed)
	}
}

// moved reports whether the address has a host name that now resolves elsewhere. A name that cannot
// be resolved has not moved.
func (c *clientConn) moved() bool {
	host, _, err := net.SplitHostPort(c.addr)
	if err != nil || net.ParseIP(host) != nil {
		return false
	}
	here, _, err := net.SplitHostPort(c.link.nc.RemoteAddr().String())
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(c.client.ctx, c.client.o.DialTimeout)
	defer cancel()
	addrs, err := c.client.o.Lookup(ctx, host)
	return err == nil && !slices.Contains(addrs, here)
}
