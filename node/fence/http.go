package fence

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
)

// HTTP is middleware that checks a request's token before the handler runs. Only Resource is
// required. Set the fields before calling Handler.
//
// Wrap the handlers that write. Also wrap, with the same Guard, the handlers that a holder reads
// from before it writes. Otherwise a former holder's late write could land between that read and
// write, and be lost. Authenticate requests first, because a client that sends a large token locks
// out all others.
//
// HTTP suits a single server process that keeps the resource in memory. With several processes, as
// during any rollout, or with a database behind them, a late write can reach a process that has not
// seen the newer token. In that case call Token(r) in the handler and check the token with SQL.Do.
type HTTP struct {
	// Resource returns the name of the resource that a request writes to. One lock protects one
	// resource, which may span several paths. An empty name is rejected with status 400.
	Resource func(*http.Request) string
	// Guard holds the highest tokens, and several handlers may share it. If it is nil, each call of
	// Handler creates its own.
	Guard *Guard
}

// Handler wraps next with the token check. It panics if Resource is nil. It rejects requests with
// these statuses:
//
//   - 428 Precondition Required if the header is missing.
//   - 400 Bad Request if the header is malformed.
//   - 412 Precondition Failed if the token is stale. HeaderSeen and the body give the highest
//     token.
//   - 503 Service Unavailable if the Guard is full.
//
// Otherwise next runs with exclusive access to the resource, and even a request with a newer token
// waits until next returns. Set ReadTimeout and WriteTimeout on the http.Server, or a client that
// is paused in mid-request blocks the next holder. Both timeouts include the wait for the resource,
// so make them longer than the longest queue.
//
// next must not return while its write can still take effect. Put http.TimeoutHandler around the
// returned handler, never inside it. Do not cancel a write to a backend with the request's context,
// because the backend may still complete the write.
func (h HTTP) Handler(next http.Handler) http.Handler {
	if h.Resource == nil {
		panic("fence.HTTP: Resource is nil")
	}
	guard := h.Guard
	if guard == nil {
		guard = &Guard{}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token, err := Token(r)
		if err == nil {
			ran := false
			err = guard.Do(r.Context(), h.Resource(r), token, func(context.Context) error {
				ran = true
				next.ServeHTTP(w, r)
				return nil
			})
			if ran {
				return
			}
		}
		refuse(w, err)
	})
}

// refuse responds to a request that was not admitted.
func refuse(w http.ResponseWriter, err error) {
	status := http.StatusServiceUnavailable // the Guard is full, or the client has gone
	switch stale, ok := errors.AsType[*StaleError](err); {
	case ok:
		w.Header().Set(HeaderSeen, strconv.FormatUint(stale.Seen, 10))
		status = http.StatusPreconditionFailed
	case errors.Is(err, ErrMissing):
		w.Header().Set(HeaderSeen, "0")
		status = http.StatusPreconditionRequired
	case errors.Is(err, ErrInvalid):
		status = http.StatusBadRequest
	}
	http.Error(w, err.Error(), status)
}

// A Holder supplies tokens to Transport. Every hold of package node is a Holder. Pass a lock rather
// than its Session, whose token dates from the start of the session.
//
// Token returns the token of the grant, or 0 if there is none. Check returns an error once the hold
// is lost. Both are called for every request and must be safe for concurrent use.
type Holder[T ~uint64] interface {
	Token() T
	Check() error
}

// Transport returns a RoundTripper that adds the token of h to each request and sends it through
// base, or http.DefaultTransport if base is nil.
//
// If h is lost or has no token, the request fails with the cause and is not sent. This only saves a
// round trip: the hold can be lost just after the check, and then only the server can reject the
// request. Use Refused to detect that rejection.
func Transport[T ~uint64](h Holder[T], base http.RoundTripper) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	return &transport[T]{holder: h, base: base}
}

type transport[T ~uint64] struct {
	holder Holder[T]
	base   http.RoundTripper
}

// RoundTrip does not modify r and closes its body even on failure, as http.RoundTripper requires.
func (t *transport[T]) RoundTrip(r *http.Request) (*http.Response, error) {
	token := uint64(t.holder.Token())
	err := t.holder.Check()
	if err == nil && (token == 0 || token > MaxToken) {
		err = fmt.Errorf("%w: token %d of the hold", ErrInvalid, token)
	}
	if err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, fmt.Errorf("%s request under a hold: %w", r.Method, err)
	}
	r = r.Clone(r.Context())
	SetToken(r, token)
	return t.base.RoundTrip(r)
}
