package task

import (
	"errors"
	"net/http"
)

// Forward returns an HTTP handler that passes each request to the handler of its key's task, on
// whichever node that task runs; see [Task.Serve]. Every node must serve it under the same paths. It
// also works on nodes that do not call [Set.Run]. Forward panics if key is nil.
//
// A request waits while its task starts, restarts or moves. After Config.RequestTimeout at one of
// these steps, the response is 503 with Retry-After, and the task has not seen the request. A
// paused key gets 503 at once. The response is 404 only if the key is not in the set and cannot run
// on demand. To be certain of that and of the value, each request reads from the owner of the key's
// shard. In a pool or with PerKey, that takes a round trip, which concurrent requests share.
//
// A request's context ends with that of its task. A slow request delays only the move of its own key.
// The rules of node.Node.Forward for delivery and middleware apply: a request runs at most once, and
// gets 502 if its outcome is unknown.
func (s *Set[T]) Forward(key func(*http.Request) string) http.Handler {
	if key == nil {
		panic("task: Forward needs a key")
	}
	return s.local.n.ForwardTo(route{s.local}, key, s.opts.Forward, http.HandlerFunc(serve))
}

// serve answers a request on the node that holds its key, after the middleware.
func serve(w http.ResponseWriter, r *http.Request) {
	a, ok := r.Context().Value(admissionKey{}).(*admission)
	if !ok {
		http.Error(w, "middleware has replaced the request's context instead of deriving from it", http.StatusInternalServerError)
		return
	}
	if !a.retain() {
		refuse(w, errNotReady)
		return
	}
	defer a.leave()
	handler, refusal := a.awaitHandler(r.Context())
	if refusal != nil {
		refuse(w, refusal)
		return
	}
	handler.ServeHTTP(w, r)
}

func refuse(w http.ResponseWriter, refusal error) {
	if errors.Is(refusal, errNoTask) {
		http.Error(w, refusal.Error(), http.StatusNotFound)
		return
	}
	w.Header().Set("Retry-After", "1")
	http.Error(w, refusal.Error(), http.StatusServiceUnavailable)
}
