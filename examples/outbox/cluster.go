package main

import (
	"context"
	"flag"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/jackc/pgx/v5"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/fence"
	"github.com/oarlock/oarlock/node/oteltrace"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

var (
	clusterFlags = app.AddFlags(flag.CommandLine, "oarlock-")
	tokens       = fence.SQL{Dialect: fence.Postgres, IdleTimeout: 3 * time.Second}
)

// serve runs the server and this process's share of the relays, until ctx ends.
func serve(ctx context.Context, server *http.Server, router chi.Router, box *outbox) error {
	config, options, err := clusterFlags.Load()
	if err != nil {
		return err
	}
	service, err := app.Open(ctx, config, server, options)
	if err != nil {
		return err
	}
	defer service.Close()
	oteltrace.Enable(service.Node, nil)

	relays, err := task.New[settings](service.Node, "relays", nil)
	if err != nil {
		return err
	}
	box.wake = relays.Wake
	missed := sweep.Loop{Name: "missed", Every: missedInterval, Keys: box.waitingTenants}
	missed.Do = func(ctx context.Context, _ sweep.Part, tenant string) error { return box.wakeAgain(ctx, tenant) }
	service.Go(func(ctx context.Context) error { return missed.Run(ctx, service.Node) })
	service.Go(func(ctx context.Context) error { return relays.Sync(ctx, time.Second, box.tenants) })
	service.Go(func(ctx context.Context) error { return relays.Run(ctx, box.runRelay) })
	router.Method(http.MethodGet, "/tenants/{tenant}/relay", relays.Forward(tenantOf))
	router.Mount("/ops", service.Handler())
	return service.Run(ctx, server.ListenAndServe)
}

func (o *outbox) runRelay(ctx context.Context, t *task.Task[settings]) error {
	r := &relay{db: o.db, tenant: t.Key, settings: t.Value}
	r.checkToken = func(ctx context.Context, tx pgx.Tx) error {
		return fence.CheckPgx(ctx, tokens, tx, "relay/"+t.Key, uint64(t.Token()))
	}
	t.Serve(r)
	return r.run(ctx)
}
