package shared

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// lingerTime is how long one side of a hijacked connection may stall after the other side has closed.
	// On one server the kernel would keep the remaining data, but a relay needs a descriptor for that.
	lingerTime = 5 * time.Second
	// probeTime is the deadline of a write that only checks for room in the kernel's buffer.
	probeTime = 100 * time.Millisecond
)

// A clientConn is the client's hijacked connection on the relay. The handler has a tunnel to it.
type clientConn struct {
	net.Conn
	stream    *mux.Stream
	inputSent syncx.Signal
	lingering atomic.Bool // the handler has closed the tunnel
}

// sendInput sends what the client writes, until the connection or the stream ends.
func (c *clientConn) sendInput(buffered *bufio.Reader) {
	defer c.inputSent.Fire()
	// Reading the end through the server's buffer would cancel the request ahead of its data.
	input := io.MultiReader(io.LimitReader(buffered, int64(buffered.Buffered())), c.Conn)
	if err := copyToStream(c.stream, input); errors.Is(err, io.EOF) {
		_ = c.stream.Post(mux.Message{Meta: encode(&wire.ForwardEnd{Cause: wire.ForwardEnd_CONN_CLOSED})})
	} else {
		c.stream.Reset()
	}
}

// awaitInput lets the handler get what the client has sent before a write to that client failed.
func (c *clientConn) awaitInput() {
	if c.lingering.Load() {
		return
	}
	select {
	case <-c.inputSent.Done():
	case <-time.After(lingerTime):
	}
}

// linger gives the client lingerTime to make progress.
func (c *clientConn) linger() {
	c.lingering.Store(true)
	_ = c.SetWriteDeadline(time.Now().Add(lingerTime)) // The write reports a closed connection.
}

func (c *clientConn) write(p []byte) error {
	for len(p) > 0 {
		if c.lingering.Load() {
			c.linger()
		}
		n, err := c.Write(p)
		if !errors.Is(err, os.ErrDeadlineExceeded) || !c.lingering.Load() {
			return err
		}
		// The kernel wakes a writer only once much of its buffer is free, which can take a slow client
		// minutes. A new write uses any free space.
		_ = c.SetWriteDeadline(time.Now().Add(probeTime))
		more, _ := c.Write(p[n:])
		if more == 0 && n == 0 {
			resetOnClose(c.Conn)
			return err
		}
		p = p[n+more:]
	}
	return nil
}

// resetOnClose keeps a client from taking a part of the data for the whole.
func resetOnClose(conn net.Conn) {
	switch c := conn.(type) {
	case *net.TCPConn:
		_ = c.SetLinger(0) // The connection may be closed already.
	case interface{ NetConn() net.Conn }:
		resetOnClose(c.NetConn())
	}
}
