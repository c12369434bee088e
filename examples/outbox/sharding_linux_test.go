//go:build integration

package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// shardingMain runs the samples of the guide to sharding, after it has added 200 customers.
const shardingMain = `package main
import ("context"; "database/sql"; "errors"; "fmt"; "os"; "time")
import ("github.com/oarlock/oarlock/node"; "github.com/oarlock/oarlock/node/app"; "github.com/oarlock/oarlock/node/fence"; "github.com/oarlock/oarlock/node/sweep")
import _ "github.com/jackc/pgx/v5/stdlib"

func main() {
	app.Main(func(ctx context.Context, a *app.App) error {
		db, err := sql.Open("pgx", os.Getenv("DATABASE"))
		if err != nil {
			return err
		}
		err = tokens.Setup(ctx, db)
		for i := range 200 {
			err = errors.Join(err, addCustomer(ctx, db, fmt.Sprint("customer-", i)))
		}
		a.Go(func(ctx context.Context) error { return runBilling(ctx, a.Node, db) })
		return err
	})
}
`

// The loop of the guide to sharding bills each customer once in its first round, although one row is bad and
// another is locked. An owner finds its rows through the index.
func TestGuide_Sharding(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	page, _, _ := strings.Cut(readGuide(t, "sharding.md"), "## Calling the owner")
	// A round of a minute could begin again at any moment. A round of ten years does not.
	program := buildGuide(t, shardingMain+strings.Replace(blocks(page, "go"), "Every: time.Minute", "Every: 87600 * time.Hour", 1))
	_, err := db.pool.Exec(t.Context(), blocks(page, "sql")+`
		ALTER TABLE customers ALTER used SET DEFAULT 7, ADD writes int DEFAULT 0, ADD CHECK (name <> 'customer-0' OR billed = 0);
		CREATE FUNCTION count_write() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.writes := OLD.writes + 1; RETURN NEW; END';
		CREATE TRIGGER count_write BEFORE UPDATE ON customers FOR EACH ROW EXECUTE FUNCTION count_write();
		INSERT INTO customers (name, shard) VALUES ('acme', 13)`)
	must(t, err)
	tx, err := db.pool.Begin(t.Context())
	must(t, err)
	defer tx.Rollback(t.Context())
	_, err = tx.Exec(t.Context(), "SELECT FROM customers WHERE name = 'acme' FOR UPDATE")
	must(t, err)

	p := startProcess(t, "billing", func(span) {}, "env", "-i", "DATABASE="+db.dsn, program, "--dev", "--http=127.0.0.1:0", "--listen=127.0.0.1:0")
	await(t, "all other customers to be billed", func() bool { return db.number("SELECT count(*) FROM customers WHERE billed = 7") == 199 }, p)
	must(t, p.stop(syscall.SIGTERM))
	if got := db.number("SELECT max(writes) FROM customers"); got != 1 {
		t.Errorf("got up to %d writes for a customer, want 1", got)
	}

	_, err = db.pool.Exec(t.Context(), "INSERT INTO customers (name, shard) SELECT i::text, i % 16 + 1 FROM generate_series(1, 20000) i; ANALYZE")
	must(t, err)
	_, query, _ := strings.Cut(page, `QueryContext(ctx, "`)
	query, _, _ = strings.Cut(query, `"`)
	var plan any
	must(t, db.pool.QueryRow(t.Context(), "EXPLAIN (FORMAT JSON) "+query, 3, "").Scan(&plan))
	if !strings.Contains(fmt.Sprint(plan), "customers_shard_name_idx") {
		t.Errorf("%s: got the plan %v, want the index", query, plan)
	}
}

// Shards without customers do not hide a release whose writes fail.
func TestGuide_ShardingWithFewCustomers(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	page, _, _ := strings.Cut(readGuide(t, "sharding.md"), "## Calling the owner")
	program := buildGuide(t, strings.Replace(shardingMain, "range 200", "range 2", 1)+blocks(page, "go"))
	_, err := db.pool.Exec(t.Context(), blocks(page, "sql")+"ALTER TABLE customers DROP billed")
	must(t, err)

	admin := freeAddress(t)
	p := startProcess(t, "billing", func(span) {}, "env", "-i", "DATABASE="+db.dsn, program, "--dev", "--http=127.0.0.1:0", "--listen="+admin)
	await(t, "a key to fail", func() bool { return strings.Contains(p.log(), "a loop has failed for a key") }, p)
	p.awaitAnswer(t, admin+"/metrics", `oarlock_work_working{kind="sweep",name="billing"} 0`)
}
