// Outbox delivers each tenant's messages from a PostgreSQL table, once and in order. It is an ordinary
// service on chi, pgx, slog, OpenTelemetry and errgroup. Only cluster.go imports oarlock.
package main

import (
	"context"
	"flag"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/sync/errgroup"
)

func main() {
	addr := flag.String("http", "127.0.0.1:8080", "serve requests at `HOST:PORT`")
	database := flag.String("database", "", "PostgreSQL's connection `STRING` (default from PGHOST and similar variables)")
	flag.Parse()
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err := run(*addr, *database); err != nil {
		slog.Error("the service has failed", "err", err)
		os.Exit(1)
	}
}

func run(addr, database string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	flush, err := startTracing()
	if err != nil {
		return err
	}
	defer flush()
	db, err := pgxpool.New(ctx, database)
	if err != nil {
		return err
	}
	defer db.Close()
	box := &outbox{db: db}
	if err := box.migrate(ctx); err != nil {
		return err
	}

	router := chi.NewRouter()
	router.Post("/tenants/{tenant}/messages", box.enqueue)
	server := &http.Server{Addr: addr, Handler: otelhttp.NewHandler(router, "request"), ReadHeaderTimeout: 10 * time.Second}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return serve(ctx, server, router, box) })
	group.Go(func() error { return box.logBacklog(ctx) })
	return group.Wait()
}

// startTracing writes spans to standard output, so that the example needs no collector.
func startTracing() (flush func(), _ error) {
	exporter, err := stdouttrace.New()
	if err != nil {
		return nil, err
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter))
	otel.SetTracerProvider(provider)
	otel.SetTextMapPropagator(propagation.TraceContext{})
	return func() {
		if err := provider.Shutdown(context.Background()); err != nil {
			slog.Warn("cannot write the last spans", "err", err)
		}
	}, nil
}
