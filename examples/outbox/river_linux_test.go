//go:build integration && nightly

package main

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

type invoiceArgs struct{ Names []string }

func (invoiceArgs) Kind() string { return "invoice" }

// tunedRiver returns river with the fastest of several settings for a workload. River's default cooldown of 100 ms
// between fetches would limit its rate. Its queue gets four connections beside the 16 for the work.
func (s *testbed) tunedRiver(w workload) (fastest contestant) {
	queue := s.connect(4)
	migrator, err := rivermigrate.New(riverpgxv5.New(queue), &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)})
	must(s.b, err)
	_, err = migrator.Migrate(s.b.Context(), rivermigrate.DirectionUp, nil)
	must(s.b, err)
	best := 0.0
	for _, config := range []river.QueueConfig{
		{MaxWorkers: 32, FetchCooldown: time.Millisecond},
		{MaxWorkers: 200, FetchCooldown: 5 * time.Millisecond},
		{MaxWorkers: 2000, FetchCooldown: 20 * time.Millisecond},
	} {
		c := func(t *turn) { byRiver(t, queue, config) }
		rate := s.rate(w, c)
		fmt.Printf("river, batches of %d, %d workers, cooldown %v: %.0f rows/s\n", w.batch, config.MaxWorkers, config.FetchCooldown, rate)
		if rate > best {
			best = rate
			fastest = c
		}
	}
	return fastest
}

// byRiver inserts the jobs with COPY, while the client already works on the first jobs. The turn includes neither the
// client's start, nor the completion of the last jobs, nor the later deletion of all jobs.
func byRiver(t *turn, queue *pgxpool.Pool, config river.QueueConfig) {
	const rowsInCopy = 10_000
	ctx := t.b.Context()
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, job *river.Job[invoiceArgs]) error {
		return t.write(ctx, nil, job.Args.Names)
	}))
	client, err := river.NewClient(riverpgxv5.New(queue), &river.Config{
		FetchCooldown:     config.FetchCooldown,
		FetchPollInterval: 50 * time.Millisecond,
		Logger:            slog.New(slog.DiscardHandler),
		Queues:            map[string]river.QueueConfig{river.QueueDefault: config},
		Workers:           workers,
	})
	must(t.b, err)
	must(t.b, client.Start(ctx))

	t.began = time.Now()
	names, err := listKeys(ctx, t.db, allNames)
	must(t.b, err)
	for chunk := range slices.Chunk(names, rowsInCopy) {
		var jobs []river.InsertManyParams
		for batch := range slices.Chunk(chunk, t.batch) {
			jobs = append(jobs, river.InsertManyParams{Args: invoiceArgs{batch}})
		}
		_, err = client.InsertManyFast(ctx, jobs)
		must(t.b, err)
	}
	<-t.ctx.Done()
	must(t.b, client.Stop(ctx))
	_, err = queue.Exec(ctx, "TRUNCATE river_job")
	must(t.b, err)
}
