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
// it. No call is registered once broken is set.
type clientConn struct {
	client     *Client
	addr       string
	framed     *framedConn
	resolvedAt time.Time // time of creation or of the last DNS lookup; used by the writer

	mu       sync.Mutex       // guards the fields below
	calls    map[uint64]*call // by id
	lastID   uint64
	lastUsed time.Time // when the last call ended
	draining bool      // new calls go over another connection
	broken   error     // why there will be no more calls
}

// A call waits for a single response. Calls are pooled, and the channel of a pooled call is empty.
type call struct {
	response chan response // one slot
}

// A response is the outcome of a call. At most one field is set.
type response struct {
	body    []byte
	err     *RemoteError
	connErr error // the connection broke
}

func newClientConn(c *Client, nc net.Conn, addr string) *clientConn {
	now := time.Now()
	return &clientConn{client: c, addr: addr, framed: newFramedConn(nc, &c.opts), resolvedAt: now, calls: make(map[uint64]*call), lastUsed: now}
}

// call sends m and waits. It returns an unwrapped errRetired if the connection had already ended.
func (c *clientConn) call(ctx context.Context, m message) ([]byte, error) {
	w := c.client.calls.Get().(*call)
	m.id = c.register(w)
	if m.id == 0 {
		c.client.calls.Put(w)
		// The goroutine that noticed the end also drops the connection, but it must be gone before
		// the caller looks for another one.
		c.client.drop(c)
		return nil, errRetired
	}
	at, stopped, err := c.framed.send(&m, ctx.Done())
	switch {
	case stopped:
		err = ctx.Err()
		fallthrough
	case err != nil:
		c.unregister(m.id, w)
		return nil, notSent(c.addr, err)
	}
	select {
	case a := <-w.response:
		c.client.calls.Put(w)
		return c.result(a, at)
	case <-ctx.Done():
		return c.abandon(ctx, m.id, w, at)
	}
}

// result turns an answer into what Call returns.
func (c *clientConn) result(a response, at frameOffset) ([]byte, error) {
	switch {
	case a.connErr != nil && c.framed.out.retract(at):
		return nil, notSent(c.addr, a.connErr)
	case a.connErr != nil:
		return nil, interrupted(c.addr, a.connErr)
	case a.err != nil:
		return nil, a.err
	}
	return a.body, nil
}

// abandon ends a call whose context has ended. It retracts the request if it is still queued, and
// otherwise sends a cancellation.
func (c *clientConn) abandon(ctx context.Context, id uint64, w *call, at frameOffset) ([]byte, error) {
	if a, answered := c.unregister(id, w); answered {
		return c.result(a, at)
	}
	if c.framed.out.retract(at) {
		return nil, notSent(c.addr, ctx.Err())
	}
	// The cancellation is queued even if the queue is full, because it is small and there is at
	// most one per sent request. A broken connection refuses it and does not need it.
	_, _, _ = c.framed.out.put(&message{kind: kindCancel, id: id}, true)
	return nil, interrupted(c.addr, ctx.Err())
}

// register registers a call and returns its id, or 0 if the connection has ended.
func (c *clientConn) register(w *call) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken != nil {
		return 0
	}
	c.lastID++
	c.calls[c.lastID] = w
	return c.lastID
}

// unregister withdraws a call and returns it to the pool. If the answer arrived first, unregister
// returns it.
func (c *clientConn) unregister(id uint64, w *call) (a response, answered bool) {
	c.mu.Lock()
	_, waiting := c.calls[id]
	delete(c.calls, id)
	c.lastUsed = time.Now()
	c.mu.Unlock()
	if !waiting {
		a = <-w.response // it was put there before the call was taken out
	}
	c.client.calls.Put(w)
	return a, !waiting
}

// readLoop hands out answers until the connection breaks, then ends all calls.
func (c *clientConn) readLoop() {
	var buf []byte
	for {
		m, b, err := c.framed.read(buf)
		if err != nil {
			c.fail(err)
			return
		}
		buf = b
		switch m.kind {
		case kindResponse:
			body := m.body
			if cap(b) > maxReusedBuffer {
				buf = nil // too large to keep: the caller may have it
			} else {
				body = bytes.Clone(body)
			}
			c.deliver(m.id, response{body: body})
		case kindError:
			c.deliver(m.id, response{err: &RemoteError{Code: m.code, Text: string(m.body)}})
		case kindPing:
		default:
			c.fail(errProtocol)
			return
		}
	}
}

// deliver gives an answer to its call, unless the caller has left.
func (c *clientConn) deliver(id uint64, a response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.calls[id]
	if w == nil {
		return
	}
	delete(c.calls, id)
	w.response <- a
	if len(c.calls) == 0 {
		c.lastUsed = time.Now()
	}
}

// fail breaks the connection and ends all calls.
func (c *clientConn) fail(err error) {
	c.framed.close(err)
	err = c.framed.err // the first reason, if there was one
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken == nil {
		c.broken = err
	}
	for id, w := range c.calls {
		delete(c.calls, id)
		w.response <- response{connErr: err}
	}
	switch {
	case errors.Is(err, errProtocol):
		c.client.opts.Logger.Warn("broke a connection", "peer", c.addr, "err", err)
	case !errors.Is(err, errIdle) && !errors.Is(err, net.ErrClosed):
		c.client.opts.Logger.Debug("connection broken", "peer", c.addr, "err", err)
	}
}

// onTick runs at each tick of the writer.
func (c *clientConn) onTick() {
	c.closeIfIdle()
	if c.client.opts.Lookup != nil && time.Since(c.resolvedAt) >= c.client.opts.Idle {
		c.resolvedAt = time.Now()
		c.client.wg.Go(c.drainIfMoved) // stops with the connection at the latest; Close waits for it
	}
}

// closeIfIdle closes the connection if it has no calls and has been idle for long or replaced.
func (c *clientConn) closeIfIdle() {
	c.mu.Lock()
	idle := len(c.calls) == 0 && (c.draining || time.Since(c.lastUsed) >= c.client.opts.Idle)
	if idle && c.broken == nil {
		c.broken = errIdle // no call can register from here on
	}
	c.mu.Unlock()
	if idle {
		c.framed.close(errIdle)
	}
}

// drainIfMoved retires the connection if its host name now resolves to another address. Calls in
// progress finish on it. Otherwise a node that took over the old address could answer without
// knowing that another node is meant.
func (c *clientConn) drainIfMoved() {
	if !c.hostMoved() {
		return
	}
	c.mu.Lock()
	wasDraining := c.draining
	c.draining = true
	c.mu.Unlock()
	if wasDraining {
		return
	}
	c.client.drop(c)
	select {
	case <-c.framed.done:
	case <-c.client.ctx.Done(): // Close does not see dropped connections
		c.framed.close(net.ErrClosed)
	}
}

// hostMoved reports whether the address has a host name that now resolves elsewhere. A name that
// cannot be resolved has not moved.
func (c *clientConn) hostMoved() bool {
	host, _, err := net.SplitHostPort(c.addr)
	if err != nil || net.ParseIP(host) != nil {
		return false
	}
	connected, _, err := net.SplitHostPort(c.framed.nc.RemoteAddr().String())
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(c.client.ctx, c.client.opts.DialTimeout)
	defer cancel()
	addrs, err := c.client.opts.Lookup(ctx, host)
	return err == nil && !slices.Contains(addrs, connected)
}
