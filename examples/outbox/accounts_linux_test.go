//go:build integration

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/sweep"
)

const (
	accountsChild = "accounts"
	accountShards = 16
	decade        = 87600 * time.Hour
	addDay        = "UPDATE accounts SET days = days + 1, round = $2 WHERE id = $1 AND round < $2"
)

func fillAccounts(tb testing.TB, db *database, rows int) {
	_, err := db.pool.Exec(tb.Context(), `DROP TABLE IF EXISTS accounts, repeats; CREATE TABLE repeats (id bigint);
		CREATE TABLE accounts (id bigint, shard int, days int DEFAULT 0, round timestamptz DEFAULT 'epoch') WITH (fillfactor = 50)`)
	must(tb, err)
	_, err = db.pool.CopyFrom(tb.Context(), pgx.Identifier{"accounts"}, []string{"id", "shard"}, pgx.CopyFromSlice(rows, func(i int) ([]any, error) {
		return []any{i + 1, node.ShardOf(strconv.Itoa(i+1), accountShards)}, nil
	}))
	must(tb, err)
	for _, statement := range []string{"ALTER TABLE accounts ADD PRIMARY KEY (id)", "CREATE INDEX ON accounts (shard, id)", "VACUUM ANALYZE", "CHECKPOINT"} {
		_, err = db.pool.Exec(tb.Context(), statement)
		must(tb, err)
	}
}

func listAccounts(ctx context.Context, db *pgxpool.Pool, query string, args ...any) ([]string, error) {
	rows, _ := db.Query(ctx, query, args...) // CollectRows returns the error.
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		var id int64
		err := row.Scan(&id)
		return strconv.FormatInt(id, 10), err
	})
}

// accountsLoop returns a loop without Do, whose second round is years away.
func accountsLoop(name string, db *pgxpool.Pool) sweep.Loop {
	l := sweep.Loop{Name: name, Every: decade}
	l.Page = func(ctx context.Context, p sweep.Part, after string) ([]string, error) {
		return listAccounts(ctx, db, "SELECT id FROM accounts WHERE shard = $1 AND id > $2 ORDER BY id LIMIT 1000", p.Index(), cmp.Or(after, "0"))
	}
	return l
}

// runAccounts is a service that adds a day to each account, and records the calls that had no effect.
func runAccounts() {
	app.Main(func(ctx context.Context, a *app.App) error {
		db, err := pgxpool.New(ctx, os.Getenv("DATABASE")+" pool_max_conns=16")
		if err != nil {
			return err
		}
		work, _ := time.ParseDuration(os.Getenv("WORK"))
		l := accountsLoop("nightly", db)
		l.Do = func(ctx context.Context, p sweep.Part, id string) error {
			time.Sleep(work)
			tag, err := db.Exec(ctx, addDay, id, p.Round())
			if err == nil && tag.RowsAffected() == 0 {
				_, err = db.Exec(ctx, "INSERT INTO repeats VALUES ($1)", id)
			}
			return err
		}
		a.Go(func(ctx context.Context) error { return l.Run(ctx, a.Node) })
		return nil
	})
}

// Three processes update each row once through a graceful stop and a crash. Only the crash repeats calls.
func TestLoop_Processes(t *testing.T) {
	t.Parallel()
	rows := 20_000
	work := 20 * time.Millisecond
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		rows = 1_000_000
		work = 0
	}
	db := newDatabase(t)
	fillAccounts(t, db, rows)
	binds, dirs, processes := make([]string, 3), make([]string, 3), make([]*process, 3)
	for i := range binds {
		binds[i] = freeAddress(t)
		dirs[i] = t.TempDir()
	}
	start := func(i int) {
		processes[i] = startProcess(t, fmt.Sprint("app-", i), func(span) {}, "env", "-i", childVariable+"="+accountsChild,
			"DATABASE="+db.dsn, "WORK="+work.String(), os.Args[0], "--dir", dirs[i], "--bind", binds[i],
			"--join", binds[0], "--join", binds[1], "--bootstrap=3", "--http=127.0.0.1:0", "--listen=127.0.0.1:0", "--shutdown-delay=0s")
	}
	awaitPercent := func(percent int) {
		const sample = "SELECT count(*) FROM accounts WHERE days > 0 AND id IN (SELECT generate_series(1, $1::bigint, $1::bigint / 100))"
		await(t, fmt.Sprint(percent, "% of the rows"), func() bool { return db.number(sample, rows) >= percent }, processes[0])
	}
	for i := range processes {
		start(i)
	}
	awaitPercent(20)
	must(t, processes[1].stop(syscall.SIGTERM))
	start(1)
	awaitPercent(45)
	awaitPercent(60)
	if got := db.number("SELECT count(*) FROM repeats"); got != 0 {
		t.Errorf("after a graceful stop: got %d repeated calls, want none", got)
	}
	processes[2].stop(syscall.SIGKILL)
	awaitPercent(100)
	await(t, "all rows", func() bool { return db.number("SELECT count(*) FROM accounts WHERE days = 0") == 0 }, processes[0])
	if got := db.number("SELECT count(*) FROM accounts WHERE days <> 1"); got != 0 {
		t.Errorf("got %d rows with more than one effect, want none", got)
	}
	t.Logf("the crash has repeated %d calls for %d rows", db.number("SELECT count(*) FROM repeats"), rows)
}
