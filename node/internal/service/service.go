// Package service runs a node as a process: it opens the node from flags, serves its probes, metrics
// and admin API, and shuts it down. Package app adds the user's work, and oarlock serve adds none. Both
// need this package because app contains the oarlock command.
package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/service/settings"
)

// A Service describes what Run runs.
type Service struct {
	Flags  *Flags
	Input  *settings.Input
	Config node.Config // with a Logger
	Audit  *slog.Logger
	// DefaultListen replaces the default of --listen, unless it is empty.
	DefaultListen string
	// TrustLoopback gives clients on this machine all permissions, unless there is an admin token.
	TrustLoopback bool
	// Metrics is served beside the node's metrics. Nil stands for those of the process.
	Metrics prometheus.Gatherer
	// Work may be nil.
	Work Work
	// ShutdownDelay is the part of the shutdown that passes before Work lets the node hand over.
	ShutdownDelay time.Duration
}

// Work is what a service does with its node.
type Work interface {
	// Start returns once the work serves requests. ctx ends when the service begins to stop.
	Start(ctx context.Context, i *Instance) error
	// Stop runs after Start, even if that has failed, and before the node shuts down. The node's own
	// shutdown has the same deadline.
	Stop(ctx context.Context) error
}

// Run runs the service until ctx ends or something fails, and then shuts it down.
func (s *Service) Run(ctx context.Context) error {
	o, config := s.Flags, s.Config
	if err := o.check(); err != nil {
		return o.Fatal(err)
	}
	config.Name = cmp.Or(config.Name, settings.HostName())
	if config.Advertise == "" {
		config.Advertise = chooseAdvertise(ctx, config)
	}
	// A mistake in the HTTP settings must show before the node joins a cluster.
	web, err := s.listenAdmin()
	if err != nil {
		return err
	}
	defer web.listener.Close()
	n, err := node.Open(ctx, config)
	if err != nil {
		return o.fatalIf(isPermanent(err), o.Explain(err))
	}
	bridge.ExpectShutdownTime(n, o.ShutdownTimeout-s.ShutdownDelay)
	running, stop := context.WithCancel(ctx)
	defer stop()
	i := &Instance{Node: n, probes: n.Handler(), stopping: running.Done(), stop: stop}
	go func() { // Stops with the node, which is closed before Run returns.
		<-n.Done()
		stop()
	}()
	stopAdmin := web.serve(i, s.Metrics)
	defer stopAdmin()
	config.Logger.Info("serving", "node", n.Name(), "addr", n.Addr(), "url", web.url)

	if s.Work != nil {
		i.Fail(s.Work.Start(running, i))
	}
	i.started.Store(true)
	<-running.Done()
	return s.shutDown(context.WithoutCancel(ctx), i)
}

func (s *Service) shutDown(ctx context.Context, i *Instance) (err error) {
	n := i.Node
	n.Logger().Info("shutting down") // This logger does not wait for a full pipe.
	ctx, cancel := context.WithTimeout(ctx, s.Flags.ShutdownTimeout)
	defer cancel()
	if s.Work != nil {
		err = s.Work.Stop(ctx)
	}
	if failure := n.Err(); failure != nil { // The other errors only follow from this one.
		return s.Flags.fatalIf(isPermanent(failure), errors.Join(failure, n.Close()))
	}
	return errors.Join(i.failure(), err, n.Shutdown(ctx))
}

// An Instance is a running service.
type Instance struct {
	Node *node.Node

	probes   http.Handler
	started  atomic.Bool
	stopping <-chan struct{}
	stop     context.CancelFunc

	mu  sync.Mutex // guards err
	err error
}

// Fail stops the service, and makes err a part of Run's result. It ignores nil, and errors that only
// say that the service is stopping.
func (i *Instance) Fail(err error) {
	interrupted := errors.Is(err, context.Canceled) || errors.Is(err, node.ErrClosed)
	if err == nil || interrupted && i.Stopping() {
		return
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
	select {
	case <-i.stopping:
		return true
	default:
		return false
	}
}

// Serve serves HTTP until the server is closed. If the listener fails before a shutdown, the service stops.
func (i *Instance) Serve(server *http.Server, l net.Listener) {
	err := server.Serve(l)
	if !i.Stopping() {
		i.Fail(fmt.Errorf("serve HTTP at %v: %w", l.Addr(), err))
	}
}

// ServeReady answers /readyz.
func (i *Instance) ServeReady(w http.ResponseWriter, r *http.Request) {
	switch {
	case i.Stopping():
		http.Error(w, "the service is shutting down", http.StatusServiceUnavailable)
	case !i.started.Load():
		// The start usually waits for a cluster, and the node's problems say why.
		reasons := append([]string{"the service is starting"}, i.Node.Status().Problems...)
		http.Error(w, strings.Join(reasons, "\n"), http.StatusServiceUnavailable)
	default:
		i.probes.ServeHTTP(w, r)
	}
}
