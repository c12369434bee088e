//go:build linux

package main

import (
	"context"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// Kind makes an event the arguments of a job.
func (event) Kind() string { return "event" }

// A queue stores each event as a job of river.
type queue struct{ client *river.Client[pgx.Tx] }

func migrateRiver(ctx context.Context, db *pgxpool.Pool, c contestant) error {
	migrator, err := rivermigrate.New(riverpgxv5.New(db), &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler), Schema: c.Schema})
	if err != nil {
		return err
	}
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	return err
}

func startRiver(ctx context.Context, db *pgxpool.Pool, c contestant, handle func(event)) (dispatcher, error) {
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, job *river.Job[event]) error {
		handle(job.Args)
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(db), &river.Config{
		FetchCooldown: c.Cooldown,
		Logger:        slog.New(slog.DiscardHandler),
		Queues:        map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: c.Workers}},
		Schema:        c.Schema,
		Workers:       workers,
	})
	if err != nil {
		return nil, err
	}
	return queue{client}, client.Start(ctx)
}

func (q queue) insert(ctx context.Context, tx pgx.Tx, e event) error {
	_, err := q.client.InsertTx(ctx, tx, e, nil)
	return err
}

func (queue) afterCommit(context.Context, event) error { return nil }
