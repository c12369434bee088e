package shared

import (
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A body is the body of a request that has come over a shared connection.
type body struct {
	stream  *mux.Stream
	trailer http.Header // nil if none was declared
	closed  atomic.Bool

	mu     sync.Mutex // held during a read; guards the fields below
	unread []byte
	asked  bool  // the relay was told to send the rest
	err    error // follows unread
}

func (b *body) init(s *mux.Stream, first []byte, more bool, trailer http.Header) {
	b.stream, b.unread, b.trailer = s, first, trailer
	if !more {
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
	if len(b.unread) > 0 {
		return n, nil
	}
	return n, b.err
}

// Close interrupts a concurrent Read, as it does in HTTP/2.
func (b *body) Close() error {
	if !b.closed.Swap(true) {
		b.stream.SetReceiveDeadline(time.Now())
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
