package task

import (
	"context"
	"errors"
	"net/http"
)

// Reasons why a request that reached a holder does not run there.
var (
	errMoved     = errors.New("the task is moving")
	errNoTask    = errors.New("there is no such key")
	errNoHandler = errors.New("the key's task serves no requests")
	errNotReady  = errors.New("the key's task is not ready")
)

// Forward returns an HTTP handler that passes each request to the handler of its key's task, on
// whichever node that task runs; see [Task.Serve]. Every node must serve it under the same paths. It
// also works on nodes that do not call [Set.Run]. Forward panics if key is nil.
//
// A request waits while its task starts, restarts or moves. After Config.RequestTimeout at one of these
// steps, the response is 503 with Retry-After, and the task has not seen the request. The response is
// 404 only if the key is not in the set. To be certain of that and of the value, each request reads
// from the owner of the key's shard. That takes a round trip in a pool, and none otherwise.
//
// A request's context ends with that of its task. The rules of node.Node.Forward for delivery and
// middleware apply: a request runs at most once, and gets 502 if its outcome is unknown.
func (s *Set[T]) Forward(key func(*http.Request) string) http.Handler {
	if key == nil {
		panic("task: Forward needs a key")
	}
	f := &forwarder{}
	f.Handler = s.local.n.ForwardTo(route{s.local}, key, s.opts.Forward, http.HandlerFunc(f.serve))
	return f
}

// A forwarder is the handler that Forward returns.
type forwarder struct{ http.Handler }

// serve handles a request on the node that holds its key.
func (f *forwarder) serve(w http.ResponseWriter, r *http.Request) {
	a := r.Context().Value(admissionKey{}).(*admission)
	run, handler, err := a.holder.awaitHandler(r.Context(), a.key)
	switch {
	case errors.Is(err, errMoved): // The body is unread, so the request can follow its key.
		a.leave()
		f.ServeHTTP(w, r)
		return
	case errors.Is(err, errNoTask):
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	case err != nil:
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer run.leave()
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	defer context.AfterFunc(run.ctx, func() { cancel(context.Cause(run.ctx)) })() // Runs at most once.
	handler.ServeHTTP(w, r.WithContext(ctx))
}

// awaitHandler waits until the key's task admits a request, which must then leave the run. Its errors
// are those at the top of this file, and may be shown to the client.
func (h *holder) awaitHandler(ctx context.Context, key string) (*run, http.Handler, error) {
	ctx, cancel := context.WithTimeout(ctx, h.mirror.runner.rt.Timing().Request)
	defer cancel()
	defer context.AfterFunc(h.active, cancel)() // Runs at most once.
	err := h.mirror.catchUp(ctx)
	for err == nil {
		s, changed, refusal := h.slotOf(key)
		if refusal != nil {
			return nil, nil, refusal
		}
		r, handler, refusal := s.admit()
		if r != nil || refusal != nil {
			return r, handler, refusal
		}
		err = h.mirror.await(ctx, changed)
	}
	if h.stopping() {
		return nil, nil, errMoved
	}
	return nil, nil, errNotReady
}

// stopping reports whether the holder's tasks stop, or are about to.
func (h *holder) stopping() bool { return h.active.Err() != nil || h.mirror.life.Err() != nil }
