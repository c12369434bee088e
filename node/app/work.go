package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/service"
)

// work starts and stops the user's part of a service.
type work struct {
	setup    SetupFunc
	log      *slog.Logger
	listener net.Listener
	delay    time.Duration

	instance   *service.Instance
	ctx        context.Context // of the set-up and the goroutines
	cancel     context.CancelFunc
	goroutines syncx.Tasks
	started    syncx.Signal // fires once the node can serve the requests that its work attracts
	server     *http.Server // nil unless the set-up has succeeded
	serving    sync.WaitGroup
}

// Start implements service.Work.
func (w *work) Start(ctx context.Context, i *service.Instance) error {
	w.instance = i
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
	w.server.Handler = &frontHandler{work: w, mux: mux, next: w.server.Handler}
	public, scheme := w.listener, "http"
	if w.server.TLSConfig != nil {
		public, scheme = tls.NewListener(public, w.server.TLSConfig.Clone()), "https"
	}
	for _, l := range []net.Listener{public, i.Node.ForwardListener()} {
		w.serving.Go(func() { i.Serve(w.server, l) }) // Stops in finishRequests.
	}
	w.started.Fire()
	w.log.Info("serving requests", "http", scheme+"://"+w.listener.Addr().String())
	return nil
}

// Stop implements service.Work. No step may take more than half of the time that is left, because the
// node may need the rest to move its replicas.
func (w *work) Stop(ctx context.Context) (err error) {
	steps := []func(context.Context) error{w.awaitLoadBalancer, w.instance.Node.HandOver, w.finishRequests, w.endGoroutines}
	deadline, _ := ctx.Deadline()
	for _, step := range steps {
		limited, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
		err = errors.Join(err, step(limited))
		cancel()
	}
	return err
}

func (w *work) awaitLoadBalancer(ctx context.Context) error {
	if w.server != nil && w.delay > 0 {
		w.instance.Node.Logger().Info("waiting for the load balancer", "delay", w.delay)
		syncx.SleepOrWake(ctx, w.instance.Node.Done(), w.delay)
	}
	return nil
}

func (w *work) finishRequests(ctx context.Context) error {
	if w.server == nil {
		return nil
	}
	defer w.serving.Wait()
	if err := w.server.Shutdown(ctx); err != nil {
		w.instance.Node.Logger().Warn("closing HTTP requests that have not finished in time", "err", err)
		w.server.Close()
	}
	return nil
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
