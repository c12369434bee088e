package shared

import (
	"cmp"
	"context"
	"log"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// An Arrival is a request that has come over a shared connection.
type Arrival struct {
	head     wire.ForwardRequest
	accepts  []string // the client's Accept-Encoding
	response response
	taken    atomic.Bool
}

type arrivalKey struct{}

// Arrived reports whether the request of ctx has come over a shared connection.
func Arrived(ctx context.Context) bool { return ctx.Value(arrivalKey{}) != nil }

// Untaken reports whether such a request is still on its way to a handler of Forward.
func Untaken(ctx context.Context) bool {
	a, ok := ctx.Value(arrivalKey{}).(*Arrival)
	return ok && !a.taken.Load()
}

// Take returns the arrival of a request to the first handler that asks, and otherwise nil. It restores
// the headers that the middleware on this node was not meant to see.
func Take(w http.ResponseWriter, r *http.Request) *Arrival {
	a, ok := r.Context().Value(arrivalKey{}).(*Arrival)
	if !ok || a.taken.Swap(true) {
		return nil
	}
	if a.accepts != nil {
		r.Header["Accept-Encoding"] = a.accepts
	}
	if preset := a.head.GetOrigin().GetResponseHeader(); len(preset) > 0 {
		hop.FillIn(w.Header(), hop.DecodeHeader(preset))
	}
	return a
}

// Route returns the hop.Route.Name of the request's key on the forwarding node.
func (a *Arrival) Route() string { return a.head.GetRoute() }

// Admit records that this node holds the request's key.
func (a *Arrival) Admit() {
	if a.head.GetReportAdmission() {
		_ = a.response.stream.Post(mux.Message{}) // A broken stream cancels the request.
	}
}

// Refuse tells the forwarding node that the request has not run. Whatever is written later is dropped.
func (a *Arrival) Refuse(hint string, waited time.Duration) { refuse(a.response.stream, hint, waited) }

func refuse(s *mux.Stream, hint string, waited time.Duration) {
	step := &wire.ForwardResponse{Action: wire.ForwardResponse_REFUSE, Hint: hint, Waited: int64(waited)}
	_ = s.Post(mux.Message{Meta: encode(step), Last: true}) // Nobody waits if the stream is broken.
	s.Close()
}

// serve runs the request of a stream.
func (c *serverConn) serve(s *mux.Stream) {
	if !c.requests.Enter() {
		refuse(s, "", 0)
		return
	}
	a := &Arrival{}
	w := &a.response
	w.arrival, w.stream, w.requests, w.header = a, s, c.requests, http.Header{}
	ctx, cancel := context.WithCancel(context.WithValue(c.base, arrivalKey{}, a))
	defer cancel()
	s.OnCancel(cancel)
	defer w.release()
	defer c.logPanic(a)
	if r, err := a.readRequest(ctx); err != nil {
		hop.RespondInvalid(w, err)
	} else {
		defer inflight.RemoveUploads(r)
		c.server.Handler.ServeHTTP(w.forHandler(), r)
	}
	w.finish()
}

// logPanic does what the server does with a handler's panic.
func (c *serverConn) logPanic(a *Arrival) {
	if value := recover(); value != nil && value != http.ErrAbortHandler {
		logger := cmp.Or(c.server.ErrorLog, log.Default())
		logger.Printf("http: panic serving %s: %v\n%s", a.head.GetOrigin().GetRemoteAddr(), value, debug.Stack())
	}
}

func (a *Arrival) readRequest(ctx context.Context) (*http.Request, error) {
	w := &a.response
	first, err := w.stream.Receive()
	if err != nil {
		return nil, err
	}
	if err := a.head.UnmarshalVT(first.Meta); err != nil {
		return nil, err
	}
	r, err := decodeRequest(ctx, &a.head)
	if err != nil {
		return nil, err
	}
	a.accepts = r.Header["Accept-Encoding"]
	if a.accepts != nil { // Middleware on the forwarding node compresses, so middleware here must not.
		r.Header["Accept-Encoding"] = []string{"identity"}
	}
	w.request = r
	w.body.init(w.stream, first.Data, a.head.GetMoreBody(), r.Trailer)
	if len(first.Data) > 0 || a.head.GetMoreBody() {
		r.Body = &w.body
	}
	return r, nil
}

func decodeRequest(ctx context.Context, head *wire.ForwardRequest) (_ *http.Request, err error) {
	r := http.Request{Method: string(head.GetMethod()), RequestURI: string(head.GetUri()), Body: http.NoBody}
	if r.Method == http.MethodConnect && !strings.HasPrefix(r.RequestURI, "/") {
		r.URL = &url.URL{Host: r.RequestURI}
	} else {
		r.URL, err = url.ParseRequestURI(r.RequestURI)
	}
	if err != nil {
		return nil, err
	}
	r.Header = hop.DecodeHeader(head.GetOrigin().GetRequestHeader())
	if len(head.GetTrailer()) > 0 {
		r.Trailer = hop.DecodeHeader(head.GetTrailer())
	}
	return hop.RestoreConnection(ctx, &r, head.GetOrigin())
}
