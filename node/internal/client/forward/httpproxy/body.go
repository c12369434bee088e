package httpproxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
)

// States of a forwarded request's body.
const (
	bodyHeld     int32 = iota // the owner has not asked for the body
	bodyGiven                 // the request may run
	bodyWithheld              // this attempt did not run the request and never will
)

// heldBody is the body of a request on its way to the owner. The owner runs the request only after
// it has read from the body, seen its end, or been told to start by onSilence. Until the transport
// reads from the body, the request can therefore be withdrawn.
type heldBody struct {
	io.ReadCloser
	empty bool
	ended atomic.Bool // the body was read to its end, or there is none
	state atomic.Int32
	// onGiven is called whenever the body may be sent.
	onGiven func()

	// tooLarge says that middleware on this node has cut the body off at its size limit.
	tooLarge atomic.Bool

	reading sync.Mutex // held while the transport reads; guards onSilence
	// onSilence, if set, is called when the first read takes long. Its context ends with that read.
	onSilence func(context.Context)
}

func (b *heldBody) Read(p []byte) (int, error) {
	if !b.give() {
		return 0, errBodyWithheld
	}
	b.reading.Lock()
	defer b.reading.Unlock()
	if start := b.onSilence; start != nil {
		b.onSilence = nil
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		defer time.AfterFunc(hop.SilenceDelay, func() { start(ctx) }).Stop()
	}
	n, err := b.ReadCloser.Read(p)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		b.tooLarge.Store(true)
	}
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
	given := b.state.CompareAndSwap(bodyHeld, bodyGiven) || b.state.Load() == bodyGiven
	if given {
		b.onGiven()
	}
	return given
}

// withhold withdraws the request. It returns false if sending the body was already allowed.
func (b *heldBody) withhold() bool {
	return b.state.CompareAndSwap(bodyHeld, bodyWithheld) || b.state.Load() == bodyWithheld
}

// limitDrain limits to d how long the server waits for the rest of a body that is no longer needed.
// It interrupts the transport's read, so it must be called only after the response.
func (b *heldBody) limitDrain(ctx context.Context, w http.ResponseWriter, d time.Duration) {
	if !b.ended.Load() {
		hop.LimitDrain(ctx, w, &b.reading, d)
	}
}
