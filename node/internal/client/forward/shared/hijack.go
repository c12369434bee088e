package shared

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// hijackable is a response whose client speaks HTTP/1.
type hijackable struct{ *response }

func (w hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if w.err != nil {
		return nil, nil, w.err
	}
	w.arrival.canceler.advance(hijacked)
	c := &tunnel{stream: w.stream, origin: w.arrival.head.GetOrigin(), unread: w.body.takeUnread()}
	_ = c.SetDeadline(time.Time{})
	w.next.Action = wire.ForwardResponse_HIJACK
	if err := w.send(w.buffered, false); err != nil {
		return nil, nil, err
	}
	w.err = http.ErrHijacked
	w.requests.Leave()
	reader := cancelingReader{c, w.arrival.canceler.cancel}
	return c, bufio.NewReadWriter(bufio.NewReader(reader), bufio.NewWriter(c)), nil
}

// A cancelingReader ends the request's context at an error, as the buffered reader of net/http does.
type cancelingReader struct {
	conn   *tunnel
	cancel context.CancelFunc
}

func (r cancelingReader) Read(p []byte) (int, error) {
	n, err := r.conn.Read(p)
	if err != nil {
		r.cancel()
	}
	return n, err
}

// A tunnel is the client's hijacked connection, as the handler on another node sees it.
type tunnel struct {
	stream     *mux.Stream
	origin     *wire.ForwardOrigin
	writing    sync.Mutex  // keeps the parts of a write together
	stuck      atomic.Bool // a write is in progress, or the last one has failed
	halfClosed atomic.Bool

	reading sync.Mutex // guards the fields below
	unread  []byte
	eof     bool
}

func (c *tunnel) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	for len(c.unread) == 0 && len(p) > 0 {
		if c.eof {
			return 0, io.EOF
		}
		data, end, err := receive(c.stream)
		if err != nil {
			return 0, err
		}
		c.unread, c.eof = data, end.GetCause() == wire.ForwardEnd_CONN_CLOSED
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *tunnel) Write(p []byte) (n int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.halfClosed.Load() {
		return 0, syscall.EPIPE
	}
	c.stuck.Store(true)
	for part := range slices.Chunk(p, mux.MaxData) {
		if err := c.stream.Send(mux.Message{Data: part}); err != nil {
			return n, err
		}
		n += len(part)
	}
	c.stuck.Store(false)
	return n, nil
}

// Close makes the relay close the client's connection after the data that were written.
func (c *tunnel) Close() error {
	if !c.stuck.Load() { // Otherwise the client may never read, and a reset frees the relay.
		_ = c.stream.Post(mux.Message{Last: true}) // The stream may have ended already.
	}
	c.stream.Close()
	return nil
}

// CloseWrite lets one side of an upgraded connection finish before the other.
func (c *tunnel) CloseWrite() error {
	c.halfClosed.Store(true)
	return post(c.stream, wire.ForwardResponse_CLOSE_WRITE)
}

func (c *tunnel) LocalAddr() net.Addr  { return hop.ParseAddr(c.origin.GetLocalAddr()) }
func (c *tunnel) RemoteAddr() net.Addr { return hop.ParseAddr(c.origin.GetRemoteAddr()) }

func (c *tunnel) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *tunnel) SetReadDeadline(t time.Time) error {
	c.stream.SetReceiveDeadline(t)
	return nil
}

func (c *tunnel) SetWriteDeadline(t time.Time) error {
	c.stream.SetSendDeadline(t)
	return nil
}
