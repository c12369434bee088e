package httpproxy

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// firstReadSize is the most that is read from a forwarded body before the handler asks for it.
const firstReadSize = 1024

// arrivingBody is the body of a forwarded request on the owner. Its first read runs in the
// background, because the handler may have to start before the client sends anything.
type arrivingBody struct {
	rest io.Reader
	conn *http.ResponseController

	begun chan struct{} // closed when the first read has set first and err
	first []byte
	err   error

	ended   atomic.Bool // rest was read to its end
	reading atomic.Bool // the handler is in Read
	closed  syncx.Signal
}

// askForBody begins to read body, which makes the server send 100 Continue.
func askForBody(body io.Reader, conn *http.ResponseController) *arrivingBody {
	b := &arrivingBody{rest: body, conn: conn, begun: make(chan struct{})}
	go func() { // Stops when the body begins, or when the server ends the request.
		defer close(b.begun)
		buf := make([]byte, firstReadSize)
		for len(b.first) == 0 && b.err == nil {
			var n int
			n, b.err = b.readRest(buf)
			b.first = buf[:n]
		}
	}()
	return b
}

func (b *arrivingBody) Read(p []byte) (int, error) {
	b.reading.Store(true)
	defer b.reading.Store(false)
	select {
	case <-b.begun:
	case <-b.closed.Done():
	}
	select {
	case <-b.closed.Done():
		return 0, http.ErrBodyReadAfterClose
	default:
	}
	if len(b.first) > 0 {
		n := copy(p, b.first)
		b.first = b.first[n:]
		return n, nil
	}
	if b.err != nil {
		return 0, b.err
	}
	return b.readRest(p)
}

// Close interrupts a concurrent Read, as it does in HTTP/2. It leaves the underlying body to the
// server, because closing that would wait for the client to finish.
func (b *arrivingBody) Close() error {
	b.closed.Fire()
	if b.reading.Load() && !b.ended.Load() {
		_ = b.conn.SetReadDeadline(time.Now())
	}
	return nil
}

func (b *arrivingBody) readRest(p []byte) (int, error) {
	n, err := b.rest.Read(p)
	if errors.Is(err, io.EOF) {
		b.ended.Store(true)
	}
	return n, err
}

// failure returns the error of a first read that got neither data nor the end of the body. The
// first read must have finished.
func (b *arrivingBody) failure() error {
	if len(b.first) > 0 || b.ended.Load() {
		return nil
	}
	return b.err
}

// isEmpty reports whether the body is already known to be empty. It must be called before Read.
func (b *arrivingBody) isEmpty() bool {
	select {
	case <-b.begun:
		return len(b.first) == 0 && b.ended.Load()
	default:
		return false
	}
}
