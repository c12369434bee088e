package app

import (
	"net/http"
	"reflect"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node"
)

// Use adds middleware to every route of Mux. It runs once for each request, on the process that answers,
// so it may redeem a one-time code, read a form or put the user into the context. The middleware that is
// added first runs first. Use panics if middleware is nil, or if the [SetupFunc] has returned.
//
// On a route of Forward, the middleware runs on the key's holder, before a task starts on demand or a 404
// is sent, and the key's move waits for the request. The key function runs earlier, and must not depend
// on it. Register the handler of Forward directly on Mux. Behind another router or wrapper, the middleware
// would run on both nodes, so apply it there with [node.AfterForward] instead.
//
// A wrapper of Server.Handler runs before the middleware. What the wrapper answers itself, or passes to
// another handler than Mux, is no route of Mux.
func (a *App) Use(middleware func(http.Handler) http.Handler) {
	if a.work.service.server != nil {
		panic("app: Use was called after the set-up")
	}
	a.work.middleware = append(a.work.middleware, node.AfterForward(middleware))
}

// installMiddleware puts the middleware of Use in front of the routes, whatever the set-up has done with
// Server.Handler.
func (a *App) installMiddleware() {
	if len(a.work.middleware) == 0 {
		return
	}
	wrap := func(h http.Handler) http.Handler {
		for _, middleware := range slices.Backward(a.work.middleware) {
			h = middleware(h)
		}
		return h
	}
	entry := a.Mux
	routes := reflect.ValueOf(entry).Elem()
	if _, bare := a.Server.Handler.(*http.ServeMux); bare || routes.IsZero() {
		a.Server.Handler = wrap(a.Server.Handler)
		return
	}
	// The user's wrappers hold a pointer to the mux, and a ServeMux has no hook. Its routes therefore move
	// to a new mux, and the old mux leads to the middleware. Nothing serves yet.
	a.Mux = http.NewServeMux()
	reflect.ValueOf(a.Mux).Elem().Set(routes)
	routes.SetZero()
	entry.Handle("/", wrap(a.Mux))
	outer := a.Server.Handler
	guarded := sync.OnceValue(func() http.Handler { return wrap(outer) })
	a.Server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, pattern := entry.Handler(r); pattern != "/" && pattern != "" { // A route was added to the old mux.
			guarded().ServeHTTP(w, r)
			return
		}
		outer.ServeHTTP(w, r)
	})
}
