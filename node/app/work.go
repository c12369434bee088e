package app

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

// work is what Run adds to a Service: the set-up, its mux and middleware, and the listener of --http.
type work struct {
	setup    SetupFunc
	paused   pausedTasks
	log      *slog.Logger
	listener net.Listener
	budget   budget

	service    *Service
	middleware []func(http.Handler) http.Handler // of App.Use
}

func (w *work) run(ctx context.Context, i *service.Instance) error {
	guardAgainstCrashes(bridge.Of(i.Node).Runtime)
	w.service = newService(ctx, i, w.budget, w.paused)
	if b := w.budget; b.total < b.needed() {
		w.log.Warn("a shutdown may cut requests and tasks short: raise --shutdown-timeout or lower --drain-timeout",
			"timeout", b.total, "needed", b.needed())
	}
	if err := w.setUp(i); err != nil {
		i.Fail(fmt.Errorf("set up: %w", err))
		return w.service.Run(ctx, nil) // It only shuts down.
	}
	if w.service.server.TLSConfig != nil {
		return w.service.Run(ctx, w.serveHTTPS)
	}
	return w.service.Run(ctx, w.serveHTTP)
}

// setUp gives the service its server.
func (w *work) setUp(i *service.Instance) error {
	s := w.service
	defer context.AfterFunc(i.Running(), s.cancel)() // Interrupts only the set-up.
	mux := http.NewServeMux()
	a := &App{Node: i.Node, Mux: mux, Server: service.NewServer(i.Node.Logger(), mux), Log: w.log, work: w}
	if err := w.setup(s.ctx, a); err != nil {
		return err
	}
	a.installMiddleware()
	a.Server.Handler = withDefaultProbe(i, a.Mux, a.Server.Handler)
	s.server = a.Server
	return nil
}

func (w *work) serveHTTP() error {
	w.log.Info("serving requests", "http", "http://"+w.listener.Addr().String())
	return w.service.server.Serve(w.listener)
}

func (w *work) serveHTTPS() error {
	w.log.Info("serving requests", "http", "https://"+w.listener.Addr().String())
	err := w.service.server.ServeTLS(w.listener, "", "")
	return fmt.Errorf("HTTPS at %v with the certificates of Server.TLSConfig: %w", w.listener.Addr(), err)
}
