package forward

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// States of a forwarded request's body.
const (
	bodyHeld     int32 = iota // the owner has not asked for the body
	bodyGiven                 // the request may run
	bodyWithheld              // this attempt did not run the request and never will
)

// heldBody is the body of a request on its way to the owner. The owner runs the request only after
// it has read from the body or seen its end. Until the transport reads from the body, the request
// can therefore be withdrawn.
type heldBody struct {
	io.ReadCloser
	empty bool
	ended atomic.Bool // the body was read to its end, or there is none
	state atomic.Int32

	reading sync.Mutex // held while the transport reads
}

func (b *heldBody) Read(p []byte) (int, error) {
	if !b.give() {
		return 0, errBodyWithheld
	}
	b.reading.Lock()
	defer b.reading.Unlock()
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		b.ended.Store(true)
	}
	return n, err
}

// closeConnIfUnread arranges for the client's connection to be closed after the response if the
// body was not read to its end. Otherwise the server would read the rest first, or mistake it for
// the next request.
func (b *heldBody) closeConnIfUnread(r *http.Request, answer http.Header) {
	if r.ProtoMajor == 1 && !b.ended.Load() {
		answer.Set("Connection", "close")
	}
}

// give allows the body to be sent. It returns false if the body was already withheld.
func (b *heldBody) give() bool {
	return b.state.CompareAndSwap(bodyHeld, bodyGiven) || b.state.Load() == bodyGiven
}

// withhold withdraws the request. It returns false if sending the body was already allowed.
func (b *heldBody) withhold() bool {
	return b.state.CompareAndSwap(bodyHeld, bodyWithheld) || b.state.Load() == bodyWithheld
}

// awaitBody asks the forwarding node for the request's body, and waits for its first byte or its
// end. It returns the request to pass to the handler.
func awaitBody(r *http.Request) (*http.Request, error) {
	first := make([]byte, 1)
	_, err := io.ReadFull(r.Body, first)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	req := r.WithContext(r.Context())
	req.Header = r.Header.Clone()
	req.Header.Del(forwardedHeader) // The handler may pass its headers on to other requests.
	req.Header.Del(shardHeader)
	req.Header.Del("Expect")
	if err != nil {
		req.Body, req.ContentLength, req.TransferEncoding = http.NoBody, 0, nil
		return req, nil
	}
	req.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(first), r.Body), r.Body}
	return req, nil
}

// limitDrain limits to d how long the server waits for the rest of a body that is no longer needed.
// It interrupts the transport's read, so it must be called only after the response.
func (b *heldBody) limitDrain(w http.ResponseWriter, d time.Duration) {
	if b.ended.Load() {
		return
	}
	c := http.NewResponseController(w)
	if c.SetReadDeadline(time.Now()) != nil {
		return // Deadlines are not supported, so the read cannot be interrupted.
	}
	// Wait for the read to end, because the server would clear the deadline during a read.
	b.reading.Lock()
	defer b.reading.Unlock()
	_ = c.SetReadDeadline(time.Now().Add(d))
}

// skipContinueWriter drops the 100 Continue response, with which the owner asked this node, and not
// the client, for the body.
type skipContinueWriter struct{ http.ResponseWriter }

func (w skipContinueWriter) WriteHeader(status int) {
	if status != http.StatusContinue {
		w.ResponseWriter.WriteHeader(status)
	}
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w skipContinueWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
