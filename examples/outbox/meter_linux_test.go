//go:build integration

package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/fence"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

const (
	meterChild   = "meter" // the value of childVariable that selects runMeter
	meterTenants = 60
)

// A meter counts each tenant's requests. Only its tasks use the database, so unlike the outbox, it
// starts with a wrong password.
type meter struct{ db *pgxpool.Pool }

// runMeter is the main function of the service in TestDeploying.
func runMeter() {
	database := flag.String("database", "", "PostgreSQL's connection string")
	placement := flag.String("placement", "", "Shards, Pool or PerKey")
	app.Main(func(ctx context.Context, a *app.App) error {
		db, err := pgxpool.New(ctx, *database)
		if err != nil {
			return err
		}
		options := task.Options{PerKey: *placement == "PerKey"}
		if *placement == "Pool" {
			options.Pool, err = pool.Open(ctx, a.Node, "workers", 24)
			if err != nil {
				return err
			}
		}
		tenants, err := task.Open[int](ctx, a.Node, "tenants", &options)
		if err != nil {
			return err
		}
		a.Mux.Handle("POST /tenants/{key}", tenants.Forward(func(r *http.Request) string { return r.PathValue("key") }))
		a.Go(func(ctx context.Context) error { return tenants.Sync(ctx, 10*time.Second, listMeterTenants) })
		a.Go(func(ctx context.Context) error { return tenants.Run(ctx, meter{db}.work) })
		return nil
	})
}

func listMeterTenants(context.Context) (map[string]int, error) {
	all := map[string]int{}
	for tenant := range meterTenants {
		all[strconv.Itoa(tenant)] = 0
	}
	return all, nil
}

// work serves a tenant, and fails as soon as its poll of the database fails.
func (m meter) work(ctx context.Context, t *task.Task[int]) error {
	if _, err := m.add(ctx, t, 0); err != nil {
		return err
	}
	t.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		total, err := m.add(r.Context(), t, 1)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, total)
	}))
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(2 * time.Second):
		}
		if err := m.db.Ping(ctx); err != nil {
			return err
		}
	}
}

func (m meter) add(ctx context.Context, t *task.Task[int], amount int) (total int, err error) {
	const add = "INSERT INTO usage AS u VALUES ($1, $2) ON CONFLICT (tenant) DO UPDATE SET total = u.total + $2 RETURNING total"
	err = pgx.BeginFunc(ctx, m.db, func(tx pgx.Tx) error {
		if err := fence.CheckPgx(ctx, tokens, tx, t.Key, uint64(t.Token())); err != nil {
			return err
		}
		return tx.QueryRow(ctx, add, t.Key, amount).Scan(&total)
	})
	return total, err
}
