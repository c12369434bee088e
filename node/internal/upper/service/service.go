// Package service runs a node as a process: it opens the node from flags, serves its probes, metrics
// and admin API, and shuts it down. Package app adds the user's work, and oarlock serve adds none. Both
// need this package because app contains the oarlock command.
package service

import (
	"context"
	"errors"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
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
	// Work runs the instance until ctx ends, and must call its Shutdown. Nil means no work.
	Work func(ctx context.Context, i *Instance) error
}

// Run runs the service until ctx ends or something fails, and then shuts it down.
func (s *Service) Run(ctx context.Context) error {
	o := s.Flags
	if err := o.Check(); err != nil {
		return o.Fatal(err)
	}
	o.WarnOfUnknownVariables(s.Config.Logger)
	// A mistake in the HTTP settings must show before the node joins a cluster.
	web, err := s.listenAdmin()
	if err != nil {
		return err
	}
	stopAdmin := web.serve(s.Config.Logger)
	defer stopAdmin()
	i, err := Open(ctx, s.Config, Options{
		Admin: web.admin, Metrics: s.Metrics, ShutdownTimeout: o.ShutdownTimeout, onSeedWait: web.routes.noteSeedWait,
	})
	interrupted := errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))
	if err != nil && interrupted { // A stop is no failure, not even during the opening.
		return nil
	}
	if isPermanent(err) {
		return o.Fatal(base.Mark(o.Explain(err), err))
	}
	if err != nil {
		return o.Explain(err)
	}
	i.StopWith(ctx)
	web.attach(i)
	s.Config.Logger.Info("serving", "node", i.Node.Name(), "addr", i.Node.Addr(), "url", web.url)

	work := s.Work
	if work == nil {
		work = runWithoutWork
	}
	err = work(ctx, i)
	return o.fatalIf(err != nil && isPermanent(i.Node.Err()), err)
}

func runWithoutWork(ctx context.Context, i *Instance) error {
	i.MarkStarted()
	<-i.Running().Done()
	return i.Shutdown(ctx, func(context.Context) error { return nil })
}
