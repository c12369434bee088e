package inflight

import (
	"bufio"
	"net"
	"net/http"
	"runtime"
	"strings"
	"time"
	"weak"
)

// The pauses between the checks for a dropped connection double from the first to the longest.
const (
	firstDropCheck   = 250 * time.Millisecond
	longestDropCheck = 4 * time.Second
)

// A hijacker is the writer of a connection that can be hijacked.
type hijacker struct{ *writer }

func (w hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if w.status != 0 {
		writeHeaderNow(w.ResponseWriter)
	}
	raw, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	q := w.request
	c := &conn{Conn: raw, request: q}
	if strings.EqualFold(q.HTTP.Header.Get("Upgrade"), "websocket") {
		c.frames = newFrameScanner(w.status)
		c.writing.Init()
	}
	h := &handle{conn: c, reader: *buffered.Reader, writer: *buffered.Writer}
	h.writer.Reset(c)
	c.handle = weak.Make(h)
	q.trackConn(c)
	q.mu.Lock()
	q.conn = c
	late := q.phase != handling
	q.mu.Unlock()
	if late { // Hijacking has cleared the deadlines of an interruption.
		_ = c.closeNow()
	}
	return h, bufio.NewReadWriter(&h.reader, &h.writer), nil
}

// writeHeaderNow sends the header that gin holds back. net/http sends a written header at a hijack.
func writeHeaderNow(w http.ResponseWriter) {
	for inner := range Writers(w) {
		if lazy, ok := inner.(interface{ WriteHeaderNow() }); ok {
			lazy.WriteHeaderNow()
		}
	}
}

// A handle is the handler's reference to a hijacked connection. The garbage collector closes a socket
// that a handler drops, but this package keeps the connection reachable. It therefore closes the
// connection once the handle is unreachable. The buffers are fields, so that they keep the handle alive.
type handle struct {
	*conn
	reader bufio.Reader
	writer bufio.Writer
}

func (h *handle) Read(p []byte) (int, error) {
	defer runtime.KeepAlive(h)
	return h.conn.Read(p)
}

func (h *handle) Write(p []byte) (int, error) {
	defer runtime.KeepAlive(h)
	return h.conn.Write(p)
}

// NetConn returns the server's connection.
func (h *handle) NetConn() net.Conn {
	h.unwrapped.Store(true)
	if inner, ok := h.Conn.(*handle); ok {
		return inner.NetConn()
	}
	return h.Conn
}

// closeWhenDropped polls, because runtime.AddCleanup would run outside the bubble of a test in virtual
// time, and crash that test.
func (c *conn) closeWhenDropped(pause time.Duration) {
	switch {
	case c.closed.Load(), c.unwrapped.Load():
	case c.handle.Value() == nil:
		_ = c.closeNow()
	default:
		time.AfterFunc(pause, func() { c.closeWhenDropped(min(2*pause, longestDropCheck)) })
	}
}
