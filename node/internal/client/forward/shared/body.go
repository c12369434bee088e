package shared

import (
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A body is the body of a request that has come over a shared connection.
type body struct {
	arrival *Arrival
	stream  *mux.Stream
	trailer http.Header // nil if none was declared
	closed  atomic.Bool

	mu     sync.Mutex // held during a read; guards the fields below
	unread []byte
	asked  bool  // the relay was told to send the rest
	err    error // follows unread
}

func (b *body) init(a *Arrival, first []byte, trailer http.Header) {
	b.arrival, b.stream, b.unread, b.trailer = a, a.response.stream, first, trailer
	if !a.head.GetMoreBody() {
		b.err = io.EOF
	}
}

func (b *body) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.unread) == 0 && b.err == nil && !b.closed.Load() {
		b.err = b.fillLocked()
		if len(p) == 0 {
			break
		}
	}
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n := copy(p, b.unread)
	b.unread = b.unread[n:]
	if len(b.unread) > 0 || b.err == nil {
		return n, nil
	}
	b.arrival.canceler.advance(afterBody)
	connFailed := errors.Is(b.err, io.ErrUnexpectedEOF) || errors.Is(b.err, os.ErrDeadlineExceeded)
	if connFailed && b.arrival.head.GetOrigin().GetProtoMajor() == 1 {
		b.arrival.canceler.cancel() // An HTTP/1 server does that before the read returns.
	}
	return n, b.err
}

// Close interrupts a concurrent Read, as it does in HTTP/2.
func (b *body) Close() error {
	if !b.closed.Swap(true) {
		b.stream.SetReceiveDeadline(time.Now())
		b.arrival.canceler.advance(afterBody)
	}
	return nil
}

func (b *body) fillLocked() error {
	if !b.asked {
		b.asked = true
		return post(b.stream, wire.ForwardResponse_SEND_BODY)
	}
	data, end, err := receive(b.stream)
	b.unread = data
	if end == nil {
		return err
	}
	if b.trailer != nil {
		hop.DecodeInto(b.trailer, end.GetTrailer())
	}
	return endError(end)
}

// takeUnread closes the body, and returns what has arrived but was not read.
func (b *body) takeUnread() []byte {
	_ = b.Close()
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.unread
}

// receive returns either the client's next data, or their end. A message without data is an end.
func receive(s *mux.Stream) ([]byte, *wire.ForwardEnd, error) {
	m, err := s.Receive()
	if err != nil || len(m.Data) > 0 {
		return m.Data, nil, err
	}
	end := &wire.ForwardEnd{}
	if err := end.UnmarshalVT(m.Meta); err != nil {
		return nil, nil, err
	}
	return nil, end, nil
}
