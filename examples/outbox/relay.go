package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A relay delivers the messages of one tenant.
type relay struct {
	db         *pgxpool.Pool
	tenant     string
	settings   settings
	checkToken func(context.Context, pgx.Tx) error
	delivered  atomic.Int64
}

type message struct {
	Number int64
	Body   []byte
}

// run returns when no message is left, or at the first error. A message that arrives later wakes the relay.
func (r *relay) run(ctx context.Context) error {
	for {
		var count int
		err := pgx.BeginFunc(ctx, r.db, func(tx pgx.Tx) (err error) {
			count, err = r.deliverBatch(ctx, tx)
			return err
		})
		if err != nil {
			return err
		}
		r.delivered.Add(int64(count))
		if count < r.settings.BatchSize {
			return nil
		}
	}
}

func (r *relay) deliverBatch(ctx context.Context, tx pgx.Tx) (count int, _ error) {
	if err := r.checkToken(ctx, tx); err != nil {
		return 0, err
	}
	const next = "SELECT number, body FROM outbox WHERE tenant = $1 ORDER BY number LIMIT $2"
	rows, _ := tx.Query(ctx, next, r.tenant, r.settings.BatchSize) // CollectRows returns the error.
	batch, err := pgx.CollectRows(rows, pgx.RowToStructByPos[message])
	if err != nil || len(batch) == 0 {
		return 0, err
	}
	for _, m := range batch {
		const deliver = "INSERT INTO delivered (tenant, number, body) VALUES ($1, $2, $3)"
		if _, err := tx.Exec(ctx, deliver, r.tenant, m.Number, m.Body); err != nil {
			return 0, err
		}
	}
	last := batch[len(batch)-1].Number
	_, err = tx.Exec(ctx, "DELETE FROM outbox WHERE tenant = $1 AND number <= $2", r.tenant, last)
	return len(batch), err
}

// ServeHTTP reports what only the relay's process knows.
func (r *relay) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprintf(w, "process %d has delivered %d messages since its last wake-up\n", os.Getpid(), r.delivered.Load())
}
