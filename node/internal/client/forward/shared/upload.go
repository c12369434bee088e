package shared

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// maxReadAhead is the length up to which a body is read before the request is sent.
	maxReadAhead = 16 << 10
	// idleBuffer is the size of a copy's buffer until the client fills it.
	idleBuffer = 2 << 10
)

// An Upload is the body of a client's request, through all attempts to forward the request. The zero
// value is ready for the first attempt.
type Upload struct {
	source io.ReadCloser

	ahead chan struct{} // closed when first and err are set; nil if nothing is read ahead
	first []byte
	err   error

	ended   atomic.Bool // source was read to its end, or there is none
	stopped atomic.Bool
	reading sync.Mutex // held while source is read
}

// Restore returns r with a body that includes what an attempt has read ahead.
func (u *Upload) Restore(r *http.Request) *http.Request {
	if u.source == nil {
		return r
	}
	r = r.WithContext(r.Context())
	r.Body = u
	return r
}

func (u *Upload) Read(p []byte) (int, error) {
	if u.ahead != nil {
		<-u.ahead
	}
	if len(u.first) > 0 {
		n := copy(p, u.first)
		u.first = u.first[n:]
		return n, nil
	}
	if u.err != nil {
		return 0, u.err
	}
	return u.readSource(p)
}

// Close closes the client's body.
func (u *Upload) Close() error { return u.source.Close() }

// Complete reports whether the request has a body that was read ahead to its end.
func (u *Upload) Complete() bool { return u.ahead != nil && u.ended.Load() }

// whole returns the body if it is small and has arrived. It does not consume the body.
func (u *Upload) whole(r *http.Request) (body []byte, ok bool) {
	if r.ContentLength == 0 || r.Body == nil {
		u.ended.Store(true)
		return nil, true
	}
	small := r.ContentLength > 0 && r.ContentLength <= maxReadAhead
	if u.source == nil {
		u.source = r.Body
		if small && r.Trailer == nil && r.Header["Expect"] == nil {
			u.readAhead(int(r.ContentLength))
		}
	}
	if syncx.IsClosed(u.ahead) && u.ended.Load() {
		return u.first, true
	}
	return nil, false
}

// readAhead waits only briefly, because the client may be waiting for the handler to speak first.
func (u *Upload) readAhead(length int) {
	u.ahead = make(chan struct{})
	go func() { // Stops when the client sends, or when the request ends.
		defer close(u.ahead)
		buf := make([]byte, length+1)
		n, err := u.readSource(buf)
		if err == nil && n == length { // HTTP/2 reports the end separately.
			n, err = u.readSource(buf[length:])
			n += length
		}
		u.first, u.err = buf[:n], err
	}()
	late := time.NewTimer(hop.SilenceDelay)
	defer late.Stop()
	select {
	case <-u.ahead:
	case <-late.C:
	}
}

func (u *Upload) readSource(p []byte) (int, error) {
	u.reading.Lock()
	defer u.reading.Unlock()
	if u.stopped.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := u.source.Read(p)
	if errors.Is(err, io.EOF) {
		u.ended.Store(true)
	}
	return n, err
}

// Abandon stops reading a body that is no longer needed. The server may wait for the rest for up to d.
func (u *Upload) Abandon(ctx context.Context, w http.ResponseWriter, d time.Duration) {
	if u.source != nil && !u.ended.Load() {
		u.stopped.Store(true)
		hop.LimitDrain(ctx, w, &u.reading, d)
	}
}

// CloseConnIfUnread must be called before a final header is written. An HTTP/1 server would otherwise
// first discard the rest of the body, which the handler may still read.
func (u *Upload) CloseConnIfUnread(w http.ResponseWriter, r *http.Request) {
	if u.source != nil && !u.ended.Load() && r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	}
}

// copyToStream sends what it reads, until either fails.
func copyToStream(s *mux.Stream, from io.Reader) error {
	for buf := make([]byte, idleBuffer); ; {
		n, err := from.Read(buf)
		if n > 0 {
			if err := s.Send(mux.Message{Data: buf[:n]}); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
		if n == len(buf) && n < mux.MaxData {
			buf = make([]byte, mux.MaxData)
		}
	}
}

// describeEnd keeps the errors that handlers tell apart. endError is its inverse.
func describeEnd(err error, r *http.Request) *wire.ForwardEnd {
	switch tooLarge, ok := errors.AsType[*http.MaxBytesError](err); {
	case ok:
		return &wire.ForwardEnd{Cause: wire.ForwardEnd_TOO_LARGE, Limit: tooLarge.Limit}
	case errors.Is(err, io.EOF):
		return &wire.ForwardEnd{Cause: wire.ForwardEnd_COMPLETE, Trailer: hop.EncodeHeader(r.Trailer)}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return &wire.ForwardEnd{Cause: wire.ForwardEnd_TRUNCATED}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &wire.ForwardEnd{Cause: wire.ForwardEnd_TIMED_OUT}
	}
	return &wire.ForwardEnd{Error: []byte(err.Error())}
}

func endError(end *wire.ForwardEnd) error {
	switch end.GetCause() {
	case wire.ForwardEnd_COMPLETE, wire.ForwardEnd_CONN_CLOSED:
		return io.EOF
	case wire.ForwardEnd_TOO_LARGE:
		return &http.MaxBytesError{Limit: end.GetLimit()}
	case wire.ForwardEnd_TRUNCATED:
		return io.ErrUnexpectedEOF
	case wire.ForwardEnd_TIMED_OUT:
		return os.ErrDeadlineExceeded
	}
	return errors.New(string(end.GetError()))
}

// encode ignores the error, because the generated encoders fail for no value.
func encode(m wire.Message) []byte {
	b, _ := m.MarshalVT()
	return b
}
