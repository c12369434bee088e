package forward

import (
	"context"
	"net/http"
	"slices"

	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/internal/client/forward/shared"
)

// A layer is middleware that runs on the node that answers a request.
//
// If the request is certain to reach a Handler, the layer only adds itself to the request's context. The
// Handler that admits the request then runs it. For any other request the layer runs at once, so no route
// can skip it.
type layer struct {
	next    http.Handler
	wrapped http.Handler // the user's middleware around proceed; made once, because it may have state
}

// progress is what a request's context says about its layers.
type progress struct {
	deferred []*layer     // those that are still to run, the outermost first
	final    http.Handler // follows them; nil until a Handler has admitted the request
	early    bool         // a layer has run without a Handler
}

type progressKey struct{}

func progressOf(ctx context.Context) progress {
	p, _ := ctx.Value(progressKey{}).(progress)
	return p
}

// serve passes the request on with this progress.
func (p progress) serve(h http.Handler, w http.ResponseWriter, r *http.Request) {
	inner := r.WithContext(context.WithValue(r.Context(), progressKey{}, p))
	defer inflight.RemoveUploads(inner)
	h.ServeHTTP(w, inner)
	r.Pattern = inner.Pattern // Outer middleware labels its metrics with what a ServeMux has set.
}

// Defer returns a handler that runs the middleware around next, on the node that answers.
func Defer(middleware func(http.Handler) http.Handler, next http.Handler) http.Handler {
	l := &layer{next: next}
	l.wrapped = middleware(http.HandlerFunc(l.proceed))
	return l
}

func (l *layer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p := progressOf(r.Context())
	if len(p.deferred) > 0 && p.final == nil {
		p.deferred = append(slices.Clip(p.deferred), l) // An outer layer has looked ahead.
		p.serve(l.next, w, r)
	} else if leadsToHandler(l.next, r) {
		progress{deferred: []*layer{l}, early: p.early}.serve(l.next, w, r)
	} else {
		progress{early: true}.serve(l.wrapped, w, r)
	}
}

// proceed is what the user's middleware calls.
func (l *layer) proceed(w http.ResponseWriter, r *http.Request) {
	defer inflight.RemoveUploads(r)
	switch p := progressOf(r.Context()); {
	case p.final == nil:
		l.next.ServeHTTP(w, r)
	case len(p.deferred) == 0:
		progress{}.serve(p.final, w, r)
	default:
		progress{deferred: p.deferred[1:], final: p.final}.serve(p.deferred[0].wrapped, w, r)
	}
}

// resume returns a handler that runs the deferred layers and then final, and the context for it.
func resume(ctx context.Context, final http.Handler) (context.Context, http.Handler) {
	p := progressOf(ctx)
	if len(p.deferred) == 0 || p.final != nil {
		return ctx, final
	}
	return context.WithValue(ctx, progressKey{}, progress{deferred: p.deferred[1:], final: final}), p.deferred[0].wrapped
}

// leadsToHandler reports whether h passes r to a Handler without running any code of the user.
func leadsToHandler(h http.Handler, r *http.Request) bool {
	for {
		switch x := h.(type) {
		case *Handler:
			return true
		case *layer:
			h = x.next
		case *http.ServeMux:
			var pattern string
			h, pattern = x.Handler(r)
			if pattern == "" {
				// The forwarding node may try another node after this 404, so no middleware may run for it.
				return shared.Untaken(r.Context())
			}
		default:
			return false
		}
	}
}

func (f *Handler) warnOfEarlyMiddleware(r *http.Request) {
	if progressOf(r.Context()).early {
		f.warning.Do(func() {
			f.rt.DirectLog.Warn("middleware of App.Use or node.AfterForward runs on both nodes of a forwarded request, because another router or wrapper hides Forward: apply it to the route with node.AfterForward instead", "path", r.URL.Path)
		})
	}
}
