package app

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

// ServiceOptions configures [Open]. A nil pointer selects the defaults.
type ServiceOptions struct {
	// ShutdownDelay is how long the load balancer needs to notice that /readyz fails. The node hands its
	// work over meanwhile. Zero means 5 s, or no delay without an HTTP server. A negative value means no
	// delay. It may be at most half of ShutdownTimeout.
	ShutdownDelay time.Duration
	// ShutdownTimeout limits the whole shutdown. Zero means 25 s, or more if Config.DrainTimeout needs it.
	// docs/shutdown.md explains how the steps share this time.
	ShutdownTimeout time.Duration
	// Admin configures the admin API and the dashboard. By default, anyone who reaches [Service.Handler]
	// can see the status, and nobody can read values or make changes.
	Admin admin.Options

	flags *Flags // set by Flags.Load
}

// A Service is a node inside a program that has its own main function. [Open] creates it. Its methods
// are safe for concurrent use.
type Service struct {
	// Node is the service's node. Run shuts it down.
	Node *node.Node

	instance *service.Instance
	server   *http.Server // may be nil
	serving  bool         // Run has started the server
	budget   budget

	ctx        context.Context // of the functions of Go
	cancel     context.CancelFunc
	goroutines syncx.Tasks
	ran        atomic.Bool
	started    syncx.Signal // fires once the node can serve the requests that its work attracts
}

// Open opens a node for a program that serves HTTP with server, which must not serve yet. Register the
// routes, add the work with [Service.Go], and then call [Service.Run]. A program without HTTP passes nil.
//
// Open does not wait for a cluster, and ctx bounds only the opening. Config.Name defaults to the host
// name, Config.Logger to slog.Default, and Config.Advertise to the address that leads to the seeds. To find
// that among several addresses, Open waits until a seed resolves. If DNS lists only healthy processes, answer
// the health check before calling Open, or set Advertise. The errors are those of node.Open.
//
// Open directs Go's crash report to Config.Dir, so that the next process can name the key that has crashed this
// one. A later call of debug.SetCrashOutput replaces that output.
func Open(ctx context.Context, config node.Config, server *http.Server, opts *ServiceOptions) (*Service, error) {
	opts = cmp.Or(opts, &ServiceOptions{})
	b, err := opts.budget(config)
	if err != nil {
		return nil, fmt.Errorf("open service: %w", err)
	}
	if config.Logger == nil {
		config.Logger = node.SlogLogger(slog.Default())
	}
	if opts.flags != nil { // Otherwise the program has its own settings.
		opts.flags.values.WarnOfUnknownVariables(config.Logger)
	}
	i, err := service.Open(ctx, config, service.Options{
		Admin: opts.Admin, Metrics: prometheus.DefaultGatherer, ShutdownTimeout: b.total,
	})
	if err != nil {
		return nil, opts.flags.explain(err)
	}
	if b.total < b.needed() {
		config.Logger.Warn("a shutdown may cut requests and tasks short: raise the shutdown timeout or lower the drain timeout",
			"timeout", b.total, "needed", b.needed())
	}
	guardAgainstCrashes(bridge.Of(i.Node).Runtime)
	s := newService(ctx, i, b, opts.flags.paused())
	s.server = server
	return s, nil
}

func newService(ctx context.Context, i *service.Instance, b budget, paused pausedTasks) *Service {
	paused.apply(i.Node)
	s := &Service{Node: i.Node, instance: i, budget: b}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return s
}

// Handler returns the routes for operators: /livez, /readyz, /startupz, /metrics, and the admin API with
// its dashboard at /. The metrics include those of Prometheus's default registry. The handler works
// under any prefix, on any server. It names nodes and their addresses, so keep it from the public.
func (s *Service) Handler() http.Handler { return s.instance }

// Go runs fn in a goroutine once [Service.Run] has been called. If fn returns an error, the service shuts
// down and Run returns that error. During a shutdown, context.Canceled and node.ErrClosed are no errors.
//
// The context of fn outlives that of Run. It ends after the hand-over and the last HTTP request, and the
// node stays open until fn has returned. Once that context has ended, Go does not run fn.
func (s *Service) Go(fn func(context.Context) error) {
	s.goroutines.Go(func() { // Stops when s.ctx ends.
		select {
		case <-s.started.Done():
			s.instance.Fail(fn(s.ctx))
		case <-s.ctx.Done():
		}
	})
}

// Run serves until ctx ends or something fails, and then shuts the server and the node down, in the order
// that the package's documentation gives. It returns nil after a graceful shutdown, so it fits an errgroup:
//
//	group.Go(func() error { return service.Run(ctx, server.ListenAndServe) })
//
// Run wraps the server's Handler, and then calls serve, which must run the server on the program's
// listeners. Do not start or shut down the server elsewhere. The server also gets the requests that
// other nodes forward, and no other server does. Its /readyz fails during the shutdown, and its other
// routes are unchanged.
//
// serve must be nil exactly if the server is. Otherwise, and at a second call, Run does nothing and
// returns node.ErrInvalid.
func (s *Service) Run(ctx context.Context, serve func() error) error {
	if (serve == nil) != (s.server == nil) {
		return fmt.Errorf("run service: %w: give Open a server and Run a function such as its ListenAndServe, or give neither", node.ErrInvalid)
	}
	if s.ran.Swap(true) {
		return fmt.Errorf("run service: %w: Run was already called", node.ErrInvalid)
	}
	i := s.instance
	i.StopWith(ctx)
	if !i.Stopping() {
		if s.server != nil {
			s.startServer(serve)
		}
		s.started.Fire()
		i.MarkStarted()
	}
	<-i.Running().Done()
	return i.Shutdown(ctx, s.stopWork)
}

// Close stops the node at once, and ends the context of the functions of Go. Defer it after [Open], in
// case the program returns before it calls Run. After Run has returned, Close has no effect.
func (s *Service) Close() error {
	defer s.cancel()
	return s.Node.Close()
}

func (s *Service) startServer(serve func() error) {
	s.serving = true
	i, server := s.instance, s.server
	if server.Handler == nil {
		server.Handler = http.DefaultServeMux
	}
	server.Handler = withStopNotice(i, server.Handler)
	s.Node.ConfigureServer(server)
	prepareHTTP2(server)
	forwarded := s.Node.ForwardListener()
	s.goroutines.Go(func() { i.Serve(server, forwarded) }) // Stops in finishRequests.

	s.goroutines.Go(func() { // Stops in finishRequests.
		if err := serve(); err != nil && !i.Stopping() {
			i.Fail(fmt.Errorf("serve requests: %w", err))
		}
	})
}
