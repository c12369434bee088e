package app

import (
	"net/http"
	"strings"

	"github.com/oarlock/oarlock/node/internal/client/forward"
)

const readyPath = "/readyz"

// A frontHandler does what a load balancer needs, ahead of the user's middleware.
type frontHandler struct {
	work *work
	mux  *http.ServeMux
	next http.Handler
}

func (h *frontHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	instance := h.work.instance
	// A balancer of TCP connections moves a client only when the client reconnects. Closing an idle
	// connection would race with the client's next request, so a response announces the close.
	if instance.Stopping() && !forward.IsForwarded(r) && r.Header.Get("Upgrade") == "" {
		w.Header().Set("Connection", "close")
	}
	if h.isProbe(r) {
		instance.ServeReady(statusOnly{w}, r)
		return
	}
	h.next.ServeHTTP(w, r)
}

func (h *frontHandler) isProbe(r *http.Request) bool {
	if r.URL.Path != readyPath {
		return false
	}
	_, pattern := h.mux.Handler(r)
	return h.work.instance.Stopping() || !strings.HasSuffix(pattern, readyPath)
}

// statusOnly drops the body of a response. A probe's reason names nodes, and --http may be public.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Write(p []byte) (int, error) { return len(p), nil }
