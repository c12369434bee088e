package sqltest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/node/fence"
)

// A pgxDatabase reaches the same tables through database/sql and through pgxpool.
type pgxDatabase struct {
	*database
	pool *pgxpool.Pool
}

func openPgx(t *testing.T, mode pgx.QueryExecMode) *pgxDatabase {
	t.Helper()
	dsn := os.Getenv(postgresEnv)
	if dsn == "" {
		t.Skipf("%s names no server", postgresEnv)
	}
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		t.Fatal(err)
	}
	config.ConnConfig.DefaultQueryExecMode = mode
	d := &pgxDatabase{database: postgres(t, dsn)}
	d.pool, err = pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.pool.Close)
	return d
}

func (d *pgxDatabase) doPgx(ctx context.Context, token uint64) error {
	return pgx.BeginFunc(ctx, d.pool, func(tx pgx.Tx) error {
		if err := fence.CheckPgx(ctx, d.fence, tx, "r", token); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, fmt.Sprintf(d.entry, token))
		return err
	})
}

// Concurrent writers commit in the order of their tokens, and database/sql sees the same tokens. The
// further modes are those for PgBouncer.
func TestCheckPgx(t *testing.T) {
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		for _, idle := range []time.Duration{0, time.Minute} {
			t.Run(fmt.Sprint(mode, idle), func(t *testing.T) {
				d := openPgx(t, mode)
				d.fence.IdleTimeout = idle
				var writers sync.WaitGroup
				for below := range uint64(20) {
					writers.Go(func() { // Stops with its transaction.
						if err := d.doPgx(t.Context(), fence.MaxToken-below); err != nil && !errors.Is(err, fence.ErrStale) {
							t.Error(err)
						}
					})
				}
				writers.Wait()
				wantStale(t, d.doPgx(t.Context(), 5), "r", 5, fence.MaxToken)
				wantStale(t, d.do(t, "r", 5), "r", 5, fence.MaxToken)
				if got := d.written(t); !slices.IsSorted(got) {
					t.Errorf("got writes with the tokens %v, want them to rise", got)
				}
				if err := d.doPgx(t.Context(), 0); !errors.Is(err, fence.ErrInvalid) {
					t.Errorf("token 0: got %v, want ErrInvalid", err)
				}
			})
		}
	}
}

// A holder that stops inside its transaction does not block its successor, and cannot commit.
func TestSQL_IdleTimeout(t *testing.T) {
	d := openPgx(t, pgx.QueryExecModeCacheStatement)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	impatient := d.fence
	impatient.IdleTimeout = 100 * time.Millisecond
	frozen := d.begin(t, nil)
	if err := impatient.Check(ctx, frozen, "r", 1); err != nil {
		t.Fatal(err)
	}
	if err := d.doPgx(ctx, 2); err != nil {
		t.Fatalf("the successor: %v", err)
	}
	if err := frozen.Commit(); err == nil {
		t.Error("the frozen holder has committed")
	}

	// The connection's later transactions are not limited.
	d.db.SetMaxOpenConns(1)
	d.fence.IdleTimeout = time.Minute
	d.mustDo(t, "r", 3)
	var setting string
	if err := d.db.QueryRowContext(ctx, "SHOW idle_in_transaction_session_timeout").Scan(&setting); err != nil || setting == "1min" {
		t.Errorf("after the transaction: got the setting %q, %v, want that of the server", setting, err)
	}
}

// The schema creates a table that checks work with, and is refused for bad settings.
func TestSQL_Schema(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d *database) {
		d.fence.Table += "_migrated"
		schema, err := d.fence.Schema()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := d.db.ExecContext(t.Context(), schema); err != nil {
			t.Fatal(err)
		}
		d.mustDo(t, "r", 2)
		wantStale(t, d.do(t, "r", 1), "r", 1, 2)
	})
	for _, bad := range []fence.SQL{
		{},
		{Dialect: fence.Postgres, Table: "a b"},
		{Dialect: fence.Postgres, IdleTimeout: 3},
		{Dialect: fence.Postgres, IdleTimeout: 1000 * time.Hour},
		{Dialect: fence.MySQL, IdleTimeout: time.Second},
	} {
		if _, err := bad.Schema(); !errors.Is(err, fence.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", bad, err)
		}
	}
}
