//go:build integration

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/sweep"
)

// billingMain runs the guide's loop with Every, after it has added 200 customers.
const billingMain = `package main
import ("context"; "errors"; "fmt"; "os"; "github.com/jackc/pgx/v5/pgxpool"; "github.com/oarlock/oarlock/node/app")

func main() {
	app.Main(func(ctx context.Context, a *app.App) error {
		db, err := pgxpool.New(ctx, os.Getenv("DATABASE")+" pool_max_conns=16")
		if err != nil {
			return err
		}
		a.Go(func(ctx context.Context) error {
			err := a.Node.Ready(ctx)
			for i := range 200 {
				err = errors.Join(err, addCustomer(ctx, a.Node, db, fmt.Sprint("customer-", i)))
			}
			if err != nil {
				return err
			}
			return runBilling(ctx, a.Node, db)
		})
		return nil
	})
}
`

const (
	samplesHeader = `package main
import ("context"; "errors"; "log/slog"; "net/http"; "os"; "slices"; "strconv"; "sync/atomic"; "time"; "github.com/jackc/pgx/v5"; "github.com/jackc/pgx/v5/pgxpool")
import ("github.com/oarlock/oarlock/node"; "github.com/oarlock/oarlock/node/cron")
import ("github.com/oarlock/oarlock/node/limit"; "github.com/oarlock/oarlock/node/sweep")
`
	sampleTestHeader = `package main
import ("os"; "testing"; "testing/synctest"; "time"; "github.com/jackc/pgx/v5/pgxpool"; "github.com/oarlock/oarlock/node/nodetest")
`
)

// shardingSamples returns all Go code of the guide to sharding, as a source file and a test file. The variables
// QUOTA, BATCHES and OVERWRITE of the environment switch on the statements that the guide adds to runInvoices.
// NIGHT replaces its schedule with an interval.
func shardingSamples(t *testing.T) (source, test string) {
	added := `if night, err := time.ParseDuration(os.Getenv("NIGHT")); err == nil { invoices.Schedule = cron.Every(night) };`
	for _, code := range eachBlock(readGuide(t, "sharding.md"), "go") {
		switch {
		case strings.HasPrefix(code, "func Test"):
			test += code
		case strings.HasPrefix(code, "quota, err :="):
			added += `if os.Getenv("QUOTA") != "" {` + code + "}\n"
		case strings.HasPrefix(code, "invoices.DoBatch ="):
			added += `if os.Getenv("BATCHES") != "" { invoices.Do = nil;` + code + "}\n"
		case strings.HasPrefix(code, "invoices.Do ="):
			added += `if os.Getenv("OVERWRITE") != "" {` + code + "}\n"
		default:
			source += code
		}
	}
	return samplesHeader + replace(t, source, "return invoices.Run", added+"return invoices.Run"), sampleTestHeader + test
}

// shardingTables returns the SQL of the guide to sharding without the shard column, which only Page needs.
func shardingTables(t *testing.T) string {
	hasShard := func(block string) bool { return strings.Contains(block, "ADD shard") }
	return strings.Join(slices.DeleteFunc(eachBlock(readGuide(t, "sharding.md"), "sql"), hasShard), "")
}

// replace replaces a part that the text must have exactly once.
func replace(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if got := strings.Count(text, old); got != 1 {
		t.Fatalf("got %q %d times in the guide's code, want it once", old, got)
	}
	return strings.Replace(text, old, replacement, 1)
}

// The samples of the guide to sharding pass the guide's own test, and the tests in testdata, which add faults.
func TestGuide_ShardingInVirtualTime(t *testing.T) {
	t.Parallel()
	source, test := shardingSamples(t)
	faults, err := os.ReadFile("testdata/sharding_test.go")
	must(t, err)
	dir := t.TempDir()
	args := []string{"test", "-c", "-o", filepath.Join(dir, "test")}
	for name, text := range map[string]string{"guide.go": source, "guide_test.go": test, "faults_test.go": string(faults)} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		args = append(args, filepath.Join(dir, name))
	}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Fatalf("go test -c: %v\n%s", err, out)
	}

	db := newDatabase(t) // The code must compile even if this skips the test.
	// The simple protocol, which is common behind PgBouncer, sends the arguments without their types.
	for mode, tests := range map[string]string{"cache_statement": ".", "simple_protocol": "TestInvoices|TestTokenColumn|TestShardColumn|TestFewerShards"} {
		_, err = db.pool.Exec(t.Context(), "DROP TABLE IF EXISTS customers, invoices;"+shardingTables(t))
		must(t, err)
		cmd := exec.Command(filepath.Join(dir, "test"), "-test.v", "-test.timeout=8m", "-test.run="+tests)
		cmd.Env = []string{
			"DATABASE=" + db.dsn + " pool_max_conns=16 default_query_exec_mode=" + mode,
			"ADD_SHARD=" + regexp.MustCompile("ALTER TABLE customers ADD shard .*").FindString(readGuide(t, "sharding.md")),
		}
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), "--- PASS: TestInvoices ") {
			t.Fatalf("%s: got %v, want the guide's test and all others to pass:\n%s", mode, err, out)
		}
		t.Log(strings.Join(regexp.MustCompile("--- PASS.*").FindAllString(string(out), -1), "\n"))
	}
}

// With the guide's Page, the loop of the guide to sharding bills each customer once in its first round, although
// one row is bad and another is locked. An owner finds its rows through the index.
func TestGuide_Sharding(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	page := readGuide(t, "sharding.md")
	code, _ := shardingSamples(t)
	// A round of a minute could begin again at any moment. A round of ten years does not.
	code = replace(t, code, "Every: time.Minute", "Every: 87600 * time.Hour")
	const paged = `billing.Keys = nil
		billing.Page = func(ctx context.Context, p sweep.Part, after string) ([]string, error) { return pageCustomers(ctx, n, db, p, after) }
		return billing.Run`
	program := buildGuide(t, billingMain, replace(t, code, "return billing.Run", paged))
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
	db.wantIndex(pageQuery(t), 16, "customers_shard_name_idx", "customers_pkey")
}

// pageQuery returns the query of the guide's pageCustomers.
func pageQuery(t *testing.T) string {
	return regexp.MustCompile("\\(SELECT name FROM customers [^`]*").FindString(readGuide(t, "sharding.md"))
}

// wantIndex checks that the query for a page reads the table only through an index, in the first and the last shard.
func (d *database) wantIndex(query string, shards int, index, otherIndex string) {
	d.t.Helper()
	for _, shard := range []int{1, shards} {
		var plan any
		must(d.t, d.pool.QueryRow(d.t.Context(), "EXPLAIN (FORMAT JSON) "+query, "", shard, shards).Scan(&plan))
		got := fmt.Sprint(plan)
		if !strings.Contains(got, index) || strings.Contains(got, otherIndex) || strings.Contains(got, "Seq Scan") {
			d.t.Errorf("%s in shard %d: got the plan %s, want only the index %s", query, shard, got, index)
		}
	}
}

// The guide's conditions for integers and UUIDs list each row once, with and without a shard column. The rows include
// zero and the extremes of each type.
func TestGuide_ShardingQueries(t *testing.T) {
	t.Parallel()
	const shards = 8
	ctx, server := t.Context(), newDatabase(t)
	_, err := server.pool.Exec(ctx, `
		CREATE TABLE accounts (id bigint PRIMARY KEY, shard int);
		INSERT INTO accounts SELECT generate_series(-150, 150) UNION VALUES (-9223372036854775808), (9223372036854775807);
		CREATE TABLE devices (id uuid PRIMARY KEY, shard int);
		INSERT INTO devices SELECT md5(i::text)::uuid FROM generate_series(1, 300) i UNION VALUES (repeat('0', 32)::uuid), (repeat('f', 32)::uuid)`)
	must(t, err)
	db := server.pool
	n, err := node.Open(ctx, node.Config{Name: "guide", Dir: t.TempDir(), Bind: "127.0.0.1:0", Bootstrap: 1, Shards: shards, Logger: hclog.NewNullLogger()})
	must(t, err)
	defer n.Close()

	for table, idType := range map[string]string{"accounts": "bigint", "devices": "uuid"} {
		all, err := listKeys(ctx, db, "SELECT id FROM "+table)
		must(t, err)
		for _, key := range all {
			_, err = db.Exec(ctx, "UPDATE "+table+" SET shard = $2 WHERE id::text = $1", key, node.ShardOf(key, shards))
			must(t, err)
		}
		condition := regexp.MustCompile("id >= .*::" + idType + ".*").FindString(readGuide(t, "sharding.md"))
		short := strings.NewReplacer("name > $1", condition, "name", "id", "customers", table, "LIMIT 1000", "LIMIT 5").Replace(pageQuery(t))
		wantEachKeyOnce(t, n, table+"-selected", all, func(ctx context.Context, p sweep.Part, after string) ([]string, error) {
			return listKeys(ctx, db, short, after, p.Index(), shards)
		})
		wantEachKeyOnce(t, n, table+"-filtered", all, func(ctx context.Context, p sweep.Part, after string) ([]string, error) {
			keys, err := listKeys(ctx, db, "SELECT id FROM "+table+" WHERE "+condition+" ORDER BY id LIMIT 5", after)
			return slices.DeleteFunc(keys, func(key string) bool { return !p.Contains(key) }), err
		})
		// PostgreSQL rightly scans a small table, so the plan needs more rows. Their 32 digits also fit a UUID.
		_, err = db.Exec(ctx, fmt.Sprintf(`INSERT INTO %[1]s SELECT lpad(i::text, 32, '0')::%[2]s, i %% %[3]d + 1 FROM generate_series(1000, 21000) i;
			CREATE INDEX by_shard_%[1]s ON %[1]s (shard, id); ANALYZE`, table, idType, shards))
		must(t, err)
		server.wantIndex(short, shards, "by_shard_"+table, table+"_pkey")
	}
}

// listKeys scans keys into strings, as the guide's function list does.
func listKeys(ctx context.Context, db *pgxpool.Pool, query string, args ...any) ([]string, error) {
	rows, _ := db.Query(ctx, query, args...) // CollectRows returns the error.
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// wantEachKeyOnce runs a loop until it has made as many calls as there are keys.
func wantEachKeyOnce(t *testing.T, n *node.Node, name string, want []string, page func(context.Context, sweep.Part, string) ([]string, error)) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var mu sync.Mutex // guards got
	var got []string
	l := sweep.Loop{Name: name, Every: decade, Page: page}
	l.Do = func(_ context.Context, _ sweep.Part, key string) error {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, key)
		if len(got) == len(want) {
			cancel()
		}
		return nil
	}
	l.Run(ctx, n)
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("%s: got calls for %q, want one for each of the %d rows", name, got, len(want))
	}
}

// Shards without customers do not hide a release whose writes fail.
func TestGuide_ShardingWithFewCustomers(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	code, _ := shardingSamples(t)
	program := buildGuide(t, replace(t, billingMain, "range 200", "range 2"), code)
	_, err := db.pool.Exec(t.Context(), blocks(readGuide(t, "sharding.md"), "sql")+"ALTER TABLE customers DROP billed")
	must(t, err)

	admin := freeAddress(t)
	p := startProcess(t, "billing", func(span) {}, "env", "-i", "DATABASE="+db.dsn, program, "--dev", "--http=127.0.0.1:0", "--listen="+admin)
	await(t, "a key to fail", func() bool { return strings.Contains(p.log(), "a loop has failed for a key") }, p)
	p.awaitAnswer(t, admin+"/metrics", `oarlock_work_working{kind="sweep",name="billing"} 0`)
}
