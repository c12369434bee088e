package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
	"github.com/oarlock/oarlock/node/metrics"
)

// Options configures Open.
type Options struct {
	Admin admin.Options
	// Metrics is served beside the node's metrics. Nil stands for those of the process.
	Metrics prometheus.Gatherer
	// ShutdownTimeout limits Shutdown.
	ShutdownTimeout time.Duration

	onSeedWait func(error) // see machine.onWait
}

// An Instance is an open node, with its routes for operators and the reasons to stop it.
type Instance struct {
	Node *node.Node

	probes, metrics, admin http.Handler
	shutdownTimeout        time.Duration

	started  atomic.Bool
	endSetUp func()                          // tells the probes that the service starts no further work
	caller   atomic.Pointer[context.Context] // the argument of StopWith
	running  context.Context
	stop     context.CancelFunc

	stoppedByFailure atomic.Bool // Fail was the first reason to stop

	mu  sync.Mutex // guards err
	err error
}

// Open opens a node, with defaults for its name and its advertised address. ctx bounds only the
// opening. The caller must call Shutdown or close the node.
func Open(ctx context.Context, config node.Config, o Options) (_ *Instance, err error) {
	config.Name = cmp.Or(config.Name, settings.HostName())
	if config.Advertise == "" {
		config.Advertise, err = chooseAdvertise(ctx, config, o.onSeedWait)
		if err != nil {
			return nil, err
		}
	}
	n, err := node.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	return NewInstance(ctx, n, o), nil
}

// NewInstance adds the routes to an open node.
func NewInstance(ctx context.Context, n *node.Node, o Options) *Instance {
	bridge.ExpectShutdownTime(n, o.ShutdownTimeout)
	collector := metrics.New(n, nil)
	i := &Instance{
		Node:            n,
		endSetUp:        bridge.Of(n).Work.Expect(),
		probes:          n.Handler(),
		metrics:         metricsHandler(collector, o.Metrics, n.Logger()),
		admin:           admin.Handler(n, &o.Admin),
		shutdownTimeout: o.ShutdownTimeout,
	}
	i.running, i.stop = context.WithCancel(context.WithoutCancel(ctx))
	go func() { // Stops with the node.
		<-n.Done()
		i.stop()
		collector.Close()
	}()
	return i
}

// StopWith makes the end of ctx a reason to stop.
func (i *Instance) StopWith(ctx context.Context) {
	i.caller.Store(&ctx)
	release := context.AfterFunc(ctx, i.stop)          // Runs at most once.
	context.AfterFunc(i.running, func() { release() }) // Runs once.
}

// MarkStarted lets /readyz follow the node.
func (i *Instance) MarkStarted() {
	i.endSetUp()
	i.started.Store(true)
}

// Running returns a context that ends when the service must stop.
func (i *Instance) Running() context.Context { return i.running }

// Shutdown calls stopWork, and then shuts the node down. Both share the shutdown timeout, and ignore
// the end of ctx. The result includes the errors that were passed to Fail.
func (i *Instance) Shutdown(ctx context.Context, stopWork func(context.Context) error) error {
	n := i.Node
	n.Logger().Info("shutting down") // This logger does not wait for a full pipe.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), i.shutdownTimeout)
	defer cancel()
	err := stopWork(ctx)
	if failure := n.Err(); failure != nil { // The other errors only follow from this one.
		return errors.Join(failure, n.Close())
	}
	if i.stoppedByFailure.Load() {
		ctx = bridge.WithoutReplacement(ctx) // No process manager knows of the failure before the process ends.
	}
	return errors.Join(i.failure(), err, n.Shutdown(ctx))
}

// Fail stops the service, and makes err a part of Shutdown's result. It ignores nil, and errors that only
// say that the service is stopping.
func (i *Instance) Fail(err error) {
	interrupted := errors.Is(err, context.Canceled) || errors.Is(err, node.ErrClosed)
	if err == nil || interrupted && i.Stopping() {
		return
	}
	if !i.Stopping() {
		i.stoppedByFailure.Store(true)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.err = errors.Join(i.err, err)
	i.stop()
}

func (i *Instance) failure() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.err
}

// Stopping reports whether the shutdown has begun.
func (i *Instance) Stopping() bool {
	// The caller's context ends a moment before i.running does.
	if caller := i.caller.Load(); caller != nil && (*caller).Err() != nil {
		return true
	}
	return i.running.Err() != nil
}

// Serve serves HTTP until the server is closed. If the listener fails before a shutdown, the service stops.
func (i *Instance) Serve(server *http.Server, l net.Listener) { i.failServing(l, server.Serve(l)) }

func (i *Instance) failServing(l net.Listener, err error) {
	if !i.Stopping() {
		i.Fail(fmt.Errorf("serve HTTP at %v: %w", l.Addr(), err))
	}
}

// ServeHTTP serves the probes, the metrics, the admin API and the dashboard, under any prefix.
func (i *Instance) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, name := path.Split(r.URL.Path)
	switch name {
	case "livez", "startupz":
		i.probes.ServeHTTP(w, withPath(r, "/"+name))
	case "readyz":
		i.ServeReady(w, withPath(r, "/"+name))
	case "metrics":
		i.metrics.ServeHTTP(w, r)
	default:
		i.admin.ServeHTTP(w, r)
	}
}

func withPath(r *http.Request, urlPath string) *http.Request {
	r = r.Clone(r.Context())
	r.URL.Path = urlPath
	return r
}

// ServeReady answers /readyz.
func (i *Instance) ServeReady(w http.ResponseWriter, r *http.Request) {
	switch {
	case i.Stopping():
		http.Error(w, "the service is shutting down", http.StatusServiceUnavailable)
	case !i.started.Load():
		bridge.Of(i.Node).Work.NoteUnready()
		// The start usually waits for a cluster, and the node's problems say why.
		reasons := append([]string{"the service is starting"}, base.RedactAll(i.Node.Status().Problems)...)
		http.Error(w, strings.Join(reasons, "\n"), http.StatusServiceUnavailable)
	default:
		i.probes.ServeHTTP(w, r)
	}
}
