package inflight

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"
	"weak"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A conn is a hijacked connection. It can insert a close frame between the frames of a WebSocket.
type conn struct {
	net.Conn
	request *Request
	leaving atomic.Bool // a close frame is due at the next boundary
	closed  atomic.Bool

	handle    weak.Pointer[handle]
	unwrapped atomic.Bool // the handler can use the connection without the handle

	writing  syncx.Mutex   // held during the writes to a WebSocket; guards the fields below
	frames   *frameScanner // nil unless the client has asked for a WebSocket; never replaced
	inserted bool          // the close frame was inserted, and no frame may follow it
}

func (c *conn) Write(p []byte) (n int, err error) {
	if c.frames == nil || c.closed.Load() {
		return c.Conn.Write(p)
	}
	c.lock()
	defer c.writing.Unlock()
	for n < len(p) && !c.inserted {
		end := n + c.frames.scan(p[n:])
		for end < len(p) && !c.leaving.Load() {
			end += c.frames.scan(p[end:])
		}
		written, err := c.Conn.Write(p[n:end])
		n += written
		if err != nil {
			c.frames.state = opaque
			return n, err
		}
		c.insertCloseLocked()
	}
	// Later frames are dropped without an error. The handler would otherwise close the connection
	// before the client has answered, and the resulting reset could destroy the close frame.
	return len(p), nil
}

// Close first sends a close frame if the handler of an aborted WebSocket has sent none.
func (c *conn) Close() error {
	if c.frames != nil && c.request.Aborted() {
		_ = c.SetWriteDeadline(time.Now().Add(closeTime))
		c.goAway()
	}
	return c.closeNow()
}

// CloseWrite lets one side of an upgraded connection finish before the other.
func (c *conn) CloseWrite() error { return CloseWrite(c.Conn) }

// CloseWrite closes the writing side of c, if c supports that.
func CloseWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (c *conn) closeNow() error {
	defer c.request.forgetConn(c)
	defer c.closed.Store(true)
	return c.Conn.Close()
}

// goAway sends a WebSocket a close frame, now or after the current frame. It blocks while the client
// does not read, until the connection is closed.
func (c *conn) goAway() {
	if c.frames == nil {
		return
	}
	c.leaving.Store(true)
	c.lock()
	defer c.writing.Unlock()
	c.insertCloseLocked()
}

func (c *conn) lock() { _ = c.writing.Lock(context.Background()) } // Only the context could fail it.

func (c *conn) insertCloseLocked() {
	if c.leaving.Load() && !c.inserted && c.frames.atBoundary() {
		c.inserted = true
		_, _ = c.Conn.Write([]byte(goingAway)) // The connection is about to be closed anyway.
	}
}
