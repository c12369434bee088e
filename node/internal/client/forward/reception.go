package forward

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
)

// A reception is a request as a configured server has received it, from a client or from a peer.
// Middleware can change or replace every part of a request on its way to a Handler, which therefore
// compares what it gets with the reception. A reception is also the context of its request.
type reception struct {
	context.Context
	request   *inflight.Request
	routes    http.Handler // of the server
	forwarded bool

	// These fields are copies, because middleware may change the request in place.
	method, path  string
	url           *url.URL
	contentLength int64
	requestID     headerID
	responseID    headerID

	passedPath atomic.Pointer[string] // with which the request itself has reached a Handler
	served     atomic.Bool            // that Handler has returned
}

type receptionKey struct{}

func (c *reception) Value(key any) any {
	if key == (receptionKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// A headerID is the identity of a header's map. It is unique while that map is reachable.
type headerID uintptr

func idOf(h http.Header) headerID { return headerID(reflect.ValueOf(h).Pointer()) }

// receptions finds the requests in progress whose context was replaced. A wrapper of a writer nearly
// always shares the response's header, and a shallow copy of a request shares the request's header.
type receptions struct {
	mu       sync.Mutex // guards byHeader
	byHeader map[headerID]*reception
}

// receive passes a request of a configured server to that server's own handler.
func (s *Service) receive(ctx context.Context, w http.ResponseWriter, r *http.Request, routes http.Handler) {
	c := &reception{
		Context: ctx, routes: routes, forwarded: IsForwarded(r),
		method: r.Method, path: r.URL.Path, url: r.URL, contentLength: r.ContentLength,
		requestID: idOf(r.Header), responseID: idOf(w.Header()),
	}
	c.request = s.Requests.Begin(c, w, r)
	defer c.request.Finish()
	defer runtime.KeepAlive(r.Header) // No other map may get its ID.
	s.receptions.add(c)
	defer s.receptions.remove(c)
	routes.ServeHTTP(c.request.Writer, c.request.HTTP)
}

func (all *receptions) add(c *reception) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byHeader[c.responseID] = c
	if c.requestID != 0 {
		all.byHeader[c.requestID] = c
	}
}

func (all *receptions) remove(c *reception) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.byHeader, c.responseID)
	delete(all.byHeader, c.requestID)
}

// find returns the reception of r, or nil. If the context of r was replaced, the returned request has
// the values of the original context again.
func (all *receptions) find(w http.ResponseWriter, r *http.Request) (*reception, *http.Request) {
	if c, ok := r.Context().Value(receptionKey{}).(*reception); ok {
		return c, r
	}
	responseID := idOf(w.Header())
	all.mu.Lock()
	c := cmp.Or(all.byHeader[responseID], all.byHeader[idOf(r.Header)])
	all.mu.Unlock()
	if c == nil {
		return nil, r
	}
	return c, r.WithContext(repairedContext{r.Context(), context.WithoutCancel(c.request.Context())})
}

// A repairedContext ends with the context that middleware has chosen, and also has the original values.
type repairedContext struct {
	context.Context
	original context.Context
}

type repairedKey struct{}

func (c repairedContext) Value(key any) any {
	if key == (repairedKey{}) {
		return true
	}
	if value := c.Context.Value(key); value != nil {
		return value
	}
	return c.original.Value(key)
}

// contextWasReplaced reports whether find had to repair ctx.
func contextWasReplaced(ctx context.Context) bool { return ctx.Value(repairedKey{}) != nil }
