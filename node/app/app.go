package app

import (
	"context"
	"log/slog"
	"net"
	"net/http"

	"github.com/oarlock/oarlock/node"
)

// A SetupFunc registers a service's handlers and starts its work. It must then return, because
// requests are served only afterwards. An error stops the service.
//
// The node may not belong to a cluster yet. Calls such as task.Open wait for one, and so does
// node.Node.Ready. ctx ends if the service is stopped during the set-up, and otherwise together with
// the context of [App.Go].
type SetupFunc func(ctx context.Context, a *App) error

// An App is a running service. Change its Server only in the [SetupFunc].
type App struct {
	// Node is the service's node. The App shuts it down.
	Node *node.Node
	// Mux is served at --http, and to the nodes that forward requests. The App answers /readyz itself,
	// unless Mux has a pattern for exactly that path and the shutdown has not begun. After the set-up, read
	// this field again instead of keeping the pointer, because [App.Use] may replace it.
	Mux *http.ServeMux
	// Server serves Mux. Set its TLSConfig to serve HTTPS and HTTP/2 at --http. Middleware that wraps its
	// Handler sees the client's connection, and runs on both nodes of a forwarded request; see [App.Use].
	// A shutdown ends WebSockets, and event streams that answer a GET. Use RegisterOnShutdown to end
	// other streams.
	Server *http.Server
	// Log is the logger to which the node writes too.
	Log *slog.Logger

	work *work
}

// Addr returns the address at which Mux is served. It has the actual port if --http gives port 0.
func (a *App) Addr() net.Addr { return a.work.listener.Addr() }

// Go runs fn in a goroutine once the set-up has succeeded, so the set-up must not wait for fn. If fn
// returns an error, the service shuts down and fails with it. During a shutdown,
// context.Canceled and node.ErrClosed are no errors.
//
// The context of fn ends after the last HTTP request, and the node stays open until fn has returned.
// Go may be called from any goroutine. Once that context has ended, Go does not run fn.
func (a *App) Go(fn func(context.Context) error) { a.work.service.Go(fn) }
