package app

import (
	"net/http"
	"strings"

	"github.com/oarlock/oarlock/node/internal/client/forward"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

const readyPath = "/readyz"

// withStopNotice tells load balancers of a shutdown, ahead of the user's middleware.
func withStopNotice(i *service.Instance, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stopping := i.Stopping()
		// A balancer of TCP connections moves a client only when the client reconnects. Closing an idle
		// connection would race with the client's next request, so a response announces the close.
		if stopping && !forward.IsForwarded(r) && r.Header.Get("Upgrade") == "" {
			w.Header().Set("Connection", "close")
		}
		if stopping && r.URL.Path == readyPath {
			i.ServeReady(statusOnly{w}, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withDefaultProbe answers /readyz, unless mux has a pattern for that path.
func withDefaultProbe(i *service.Instance, mux *http.ServeMux, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == readyPath {
			if _, pattern := mux.Handler(r); !strings.HasSuffix(pattern, readyPath) {
				i.ServeReady(statusOnly{w}, r)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// statusOnly drops the body of a response. A probe's reason names nodes, and --http may be public.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Write(p []byte) (int, error) { return len(p), nil }
