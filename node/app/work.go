package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/service"
)

// work starts and stops the user's part of a service.
type work struct {
	setup    SetupFunc
	paused   pausedTasks
	log      *slog.Logger
	listener net.Listener
	budget   budget

	instance   *service.Instance
	ctx        context.Context // of the set-up and the goroutines
	cancel     context.CancelFunc
	goroutines syncx.Tasks
	started    syncx.Signal                      // fires once the node can serve the requests that its work attracts
	middleware []func(http.Handler) http.Handler // of App.Use
	server     *http.Server                      // nil unless the set-up has succeeded
	serving    sync.WaitGroup
}

// Start implements service.Work.
func (w *work) Start(ctx context.Context, i *service.Instance) error {
	w.instance = i
	w.paused.apply(i.Node)
	if b := w.budget; b.total < b.needed() {
		w.log.Warn("a shutdown may cut requests and tasks short: raise --shutdown-timeout or lower --drain-timeout",
			"timeout", b.total, "needed", b.needed())
	}
	w.ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, w.cancel)() // Interrupts only the set-up.
	mux := http.NewServeMux()
	a := &App{Node: i.Node, Mux: mux, Server: service.NewServer(i.Node, mux), Log: w.log, work: w}
	if err := w.setup(w.ctx, a); err != nil {
		return fmt.Errorf("set up: %w", err)
	}
	if ctx.Err() != nil {
		return nil
	}
	w.server = a.Server
	a.installMiddleware()
	w.server.Handler = &frontHandler{work: w, mux: a.Mux, next: w.server.Handler}
	i.Node.ConfigureServer(w.server)
	scheme := w.serveClients()
	forwarded := i.Node.ForwardListener()
	w.serving.Go(func() { i.Serve(w.server, forwarded) }) // Stops in finishRequests.
	w.started.Fire()
	w.log.Info("serving requests", "http", scheme+"://"+w.listener.Addr().String())
	return nil
}

// Stop implements service.Work.
func (w *work) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeLeft(ctx)-w.budget.reserve())
	defer cancel()
	w.awaitLoadBalancer(ctx)
	err := w.handOver(ctx)
	w.finishRequests(ctx)
	return errors.Join(err, w.endGoroutines(ctx))
}

func timeLeft(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return time.Until(deadline)
}

func (w *work) awaitLoadBalancer(ctx context.Context) {
	if w.server != nil && w.budget.delay > 0 {
		w.instance.Node.Logger().Info("waiting for the load balancer", "delay", w.budget.delay)
		syncx.SleepOrWake(ctx, w.instance.Node.Done(), w.budget.delay)
	}
}

func (w *work) handOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, w.budget.forHandOver(timeLeft(ctx)))
	defer cancel()
	return w.instance.Node.HandOver(ctx)
}

func (w *work) finishRequests(ctx context.Context) {
	if w.server == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, w.budget.forRequests(timeLeft(ctx)))
	defer cancel()
	defer w.serving.Wait()
	if err := w.server.Shutdown(ctx); err != nil {
		w.instance.Node.Logger().Warn("closing HTTP requests that have not finished in time", "err", err)
		w.server.Close()
	}
	hijacked := bridge.Of(w.instance.Node).Forwards.Requests
	hijacked.Stop()
	hijacked.Wait(ctx)
}

func (w *work) endGoroutines(ctx context.Context) error {
	w.cancel()
	ended := make(chan struct{})
	go func() { // Stops with the user's goroutines.
		defer close(ended)
		w.goroutines.Close()
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return errors.New("a function of App.Go has not returned in time after its context ended")
	}
}
