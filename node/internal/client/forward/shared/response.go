package shared

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxBuffered is how much of a body waits for a flush. The servers of net/http keep as much.
const maxBuffered = 4 << 10

// A response is the writer of a request that has come over a shared connection. It returns the errors
// that a server's writer would, without asking the relay.
type response struct {
	arrival  *Arrival
	stream   *mux.Stream
	requests *syncx.Gate // left when the handler returns or hijacks
	body     body
	lift     sync.Once   // of the relay's read deadline
	duplex   atomic.Bool // the handler has called EnableFullDuplex

	header    http.Header
	status    int      // 0 until the final header is written
	trailers  []string // the header's Trailer field at that time
	remaining int64    // of Content-Length, or -1
	next      wire.ForwardResponse
	buffered  []byte // the data that goes with next
	err       error  // of the first failed send, or http.ErrHijacked
}

// forHandler returns a writer that can be hijacked only if the client's connection can.
func (w *response) forHandler() http.ResponseWriter {
	if w.arrival.head.GetCanHijack() {
		return hijackable{w}
	}
	return w
}

func (w *response) Header() http.Header { return w.header }

func (w *response) WriteHeader(status int) {
	if w.status != 0 || w.err != nil {
		return
	}
	if !isValidStatus(status) {
		panic(fmt.Sprintf("invalid WriteHeader code %v", status))
	}
	w.next.LacksPreset = w.arrival.missedForward()
	if !w.next.GetLacksPreset() && !w.arrival.taken.Load() {
		w.arrival.addPreset(w.header)
	}
	w.next.Status, w.next.Header = int32(status), hop.EncodeHeader(w.header)
	if !inflight.IsFinal(status) {
		_ = w.send(nil, false) // The next write returns the error.
		return
	}
	w.status, w.trailers, w.remaining = status, w.header["Trailer"], -1
	if text := w.header.Get("Content-Length"); text != "" {
		if length, err := strconv.ParseInt(text, 10, 64); err == nil {
			w.remaining = length
		}
	}
}

func (w *response) Write(p []byte) (n int, err error) {
	w.WriteHeader(http.StatusOK)
	switch {
	case w.err != nil, len(p) == 0:
		return 0, w.err
	case w.status < http.StatusOK, w.status == http.StatusNoContent, w.status == http.StatusNotModified:
		return 0, http.ErrBodyNotAllowed
	case w.remaining >= 0 && int64(len(p)) > w.remaining:
		return 0, http.ErrContentLength
	}
	w.remaining -= int64(len(p))
	for n < len(p) {
		part := p[n:min(len(p), n+mux.MaxData-len(w.buffered))]
		if len(w.buffered) == 0 && len(part) >= maxBuffered {
			err = w.send(part, false)
		} else {
			err = w.buffer(part)
		}
		if err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

func (w *response) buffer(p []byte) error {
	w.buffered = append(w.buffered, p...)
	if len(w.buffered) < maxBuffered {
		return nil
	}
	return w.send(w.buffered, false)
}

func (w *response) Flush() { _ = w.FlushError() }

// FlushError is the Flush method of http.ResponseController.
func (w *response) FlushError() error {
	w.WriteHeader(http.StatusOK)
	w.next.Action = wire.ForwardResponse_FLUSH
	return w.send(w.buffered, false)
}

// SetReadDeadline takes the deadline over from the relay. The relay reads ahead of the handler, so it
// would miss a deadline that the handler renews before each read.
func (w *response) SetReadDeadline(t time.Time) (err error) {
	w.stream.SetReceiveDeadline(t)
	w.lift.Do(func() { err = post(w.stream, wire.ForwardResponse_LIFT_READ_DEADLINE) })
	return err
}

// SetWriteDeadline sets the deadline on both nodes.
func (w *response) SetWriteDeadline(t time.Time) error {
	w.stream.SetSendDeadline(t)
	step := &wire.ForwardResponse{Action: wire.ForwardResponse_SET_WRITE_DEADLINE, Timeout: hop.TimeoutUntil(t)}
	return w.stream.Post(mux.Message{Meta: encode(step)})
}

// EnableFullDuplex only delays a cancellation, because a relayed request is always full duplex.
func (w *response) EnableFullDuplex() error {
	w.duplex.Store(true)
	return nil
}

// send sends the pending step with data.
func (w *response) send(data []byte, last bool) error {
	if w.next.GetStatus() >= http.StatusOK && !w.duplex.Load() {
		w.arrival.canceler.advance(afterBody) // An HTTP/1 server would now discard the body.
	}
	if w.err == nil {
		w.err = w.stream.Send(mux.Message{Meta: encode(&w.next), Data: data, Last: last})
		if w.err != nil && !last {
			w.arrival.canceler.cancel() // A server does that after a failed write.
		}
	}
	w.next, w.buffered = wire.ForwardResponse{}, w.buffered[:0]
	return w.err
}

// finish ends the response of a handler that has returned.
func (w *response) finish() {
	if w.err != nil {
		return
	}
	w.next.ImplicitStatus = w.status == 0
	w.WriteHeader(http.StatusOK)
	trailer := http.Header{}
	for name, values := range w.header {
		if strings.HasPrefix(name, http.TrailerPrefix) || declares(w.trailers, name) {
			trailer[name] = values
		}
	}
	w.next.Trailer = hop.EncodeHeader(trailer)
	_ = w.send(w.buffered, true) // After an error, release resets the stream.
}

// release frees the request, unless its hijacked connection has taken the stream over.
func (w *response) release() {
	if w.err != http.ErrHijacked {
		w.stream.Close()
		w.requests.Leave()
	}
}

func isValidStatus(status int) bool { return status >= 100 && status <= 999 }

// declares reports whether the values of a Trailer field list the name.
func declares(lists []string, name string) bool {
	for _, list := range lists {
		for declared := range strings.SplitSeq(list, ",") {
			if strings.EqualFold(strings.TrimSpace(declared), name) {
				return true
			}
		}
	}
	return false
}

func post(s *mux.Stream, action wire.ForwardResponse_Action) error {
	return s.Post(mux.Message{Meta: encode(&wire.ForwardResponse{Action: action})})
}
