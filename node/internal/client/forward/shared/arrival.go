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
	canceler canceler
	taken    atomic.Bool
	refused  atomic.Bool

	server *Server
	strays uint64 // Server.strays when the request began
}

type arrivalKey struct{}

// Arrived reports whether the request of ctx has come over a shared connection.
func Arrived(ctx context.Context) bool { return ctx.Value(arrivalKey{}) != nil }

// Untaken reports whether such a request is still on its way to a handler of Forward.
func Untaken(ctx context.Context) bool {
	a, ok := ctx.Value(arrivalKey{}).(*Arrival)
	return ok && !a.taken.Load()
}

// Refused reports whether the forwarding node was told that the request of ctx will not run here.
func Refused(ctx context.Context) bool {
	a, ok := ctx.Value(arrivalKey{}).(*Arrival)
	return ok && a.refused.Load()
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
	a.addPreset(w.Header())
	return a
}

// addPreset adds the response headers that middleware has set on the forwarding node.
func (a *Arrival) addPreset(h http.Header) {
	if preset := a.head.GetOrigin().GetResponseHeader(); len(preset) > 0 {
		hop.FillIn(h, hop.DecodeHeader(preset))
	}
}

// missedForward reports whether the request has certainly not reached Forward. The forwarding node may
// then repeat it after a 404.
func (a *Arrival) missedForward() bool { return !a.taken.Load() && a.server.strays.Load() == a.strays }

// Route returns the hop.Route.Name of the request's key on the forwarding node.
func (a *Arrival) Route() string { return a.head.GetRoute() }

// Admit records that this node holds the request's key.
func (a *Arrival) Admit() {
	if a.head.GetReportAdmission() {
		_ = a.response.stream.Post(mux.Message{}) // A broken stream cancels the request.
	}
}

// Refuse tells the forwarding node that the request has not run. Whatever is written later is dropped.
func (a *Arrival) Refuse(hint string, waited time.Duration) {
	a.refused.Store(true)
	refuse(a.response.stream, hint, waited)
}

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
	a := &Arrival{server: c.owner, strays: c.owner.strays.Load()}
	w := &a.response
	w.arrival, w.stream, w.requests, w.header = a, s, c.requests, http.Header{}
	defer w.release()
	defer c.logPanic(a)
	if err := a.run(context.WithValue(c.base, arrivalKey{}, a), c.server.Handler); err != nil {
		hop.RespondInvalid(w, err)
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

// run reads the request and passes it to h. After an error, h has not run.
func (a *Arrival) run(ctx context.Context, h http.Handler) error {
	w := &a.response
	first, err := w.stream.Receive()
	if err != nil {
		return err
	}
	if err := a.head.UnmarshalVT(first.Meta); err != nil {
		return err
	}
	if timeout := a.head.GetTimeout(); timeout != 0 {
		ctx, a.canceler.cancel = context.WithTimeout(ctx, time.Duration(timeout))
	} else {
		ctx, a.canceler.cancel = context.WithCancel(ctx)
	}
	defer a.canceler.cancel()
	r, err := decodeRequest(ctx, &a.head)
	if err != nil {
		return err
	}
	a.accepts = r.Header["Accept-Encoding"]
	if a.accepts != nil { // Middleware on the forwarding node compresses, so middleware here must not.
		r.Header["Accept-Encoding"] = []string{"identity"}
	}
	w.body.init(a, first.Data, r.Trailer)
	if len(first.Data) > 0 || a.head.GetMoreBody() {
		r.Body = &w.body
	} else {
		a.canceler.advance(afterBody)
	}
	w.stream.Notify(a.canceler.notify)
	defer inflight.RemoveUploads(r)
	h.ServeHTTP(w.forHandler(), r)
	return nil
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
