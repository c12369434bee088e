// These tests add faults to the samples of docs/sharding.md. TestGuide_ShardingInVirtualTime compiles and runs them.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// A service is three nodes and their database.
type service struct {
	*nodetest.Cluster
	t  *testing.T
	db *pgxpool.Pool
}

// newService adds customers whose names are the numbers from 1. It leaves empty tables behind.
func newService(t *testing.T, customers int) *service {
	db, err := pgxpool.New(t.Context(), os.Getenv("DATABASE"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(db.Close)
	s := &service{t: t, db: db}
	s.exec("TRUNCATE customers, invoices")
	t.Cleanup(func() { s.exec("TRUNCATE customers, invoices") })
	s.exec("INSERT INTO customers SELECT i::text, '1999-12-01', 7 FROM generate_series(1, $1::int) i", customers)
	s.Cluster = nodetest.New(t, 3, &nodetest.Options{Shards: 4})
	return s
}

func (s *service) exec(statement string, args ...any) {
	s.t.Helper()
	if _, err := s.db.Exec(context.Background(), statement, args...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *service) count(rows string, args ...any) (n int) {
	s.t.Helper()
	if err := s.db.QueryRow(s.t.Context(), "SELECT count(*) FROM "+rows, args...).Scan(&n); err != nil {
		s.t.Fatal(err)
	}
	return n
}

// awaitCount queries only once in a virtual second, because each query takes real time.
func (s *service) awaitCount(want int, rows string, args ...any) {
	s.t.Helper()
	s.Await(fmt.Sprint(want, " ", rows, args), func() bool {
		time.Sleep(time.Second)
		return s.count(rows, args...) == want
	})
}

// awaitFailure waits until the loop reports this key, and no other, as failing.
func (s *service) awaitFailure(loop, key string) {
	s.t.Helper()
	s.Await("the report of the key "+key, func() bool {
		time.Sleep(time.Second)
		status, err := sweep.Get(s.t.Context(), s.Node(1), loop)
		return err == nil && len(status.Failures) == 1 && status.Failures[0].Key == key
	})
}

func (s *service) startInvoices() {
	for _, n := range s.Nodes() {
		go runInvoices(s.t.Context(), n, s.db, time.UTC)
	}
}

// Each customer gets each night since it joined, despite a bad row, a crash, and two nights without a process.
func TestNights(t *testing.T) {
	const night = 10 * time.Minute // Whole days would take a minute of real time.
	t.Setenv("NIGHT", night.String())
	for name, batches := range map[string]string{"Do": "", "DoBatch": "1"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("BATCHES", batches)
			synctest.Test(t, func(t *testing.T) {
				const customers = 300
				first := time.Now().Add(night)
				second, third := first.Add(night), first.Add(2*night)
				time.Sleep(night - 30*time.Second)
				s := newService(t, customers)
				s.exec("ALTER TABLE invoices ADD CONSTRAINT bad CHECK (customer <> '7')")
				defer s.exec("ALTER TABLE invoices DROP CONSTRAINT IF EXISTS bad")
				s.startInvoices()
				time.Sleep(time.Until(first) - time.Millisecond)
				if got := s.count("invoices"); got != 0 {
					t.Fatalf("got %d invoices before the first night, want none", got)
				}
				s.Kill(0)
				s.awaitCount(customers-1, "invoices")
				s.awaitFailure("invoices", "7")

				s.Kill(1)
				s.Kill(2)
				s.exec("INSERT INTO customers VALUES ('newcomer', $1)", second.Add(time.Minute))
				time.Sleep(time.Until(third))
				for i := range 3 {
					s.Restart(i)
				}
				s.startInvoices()
				s.awaitCount(3*(customers-1)+1, "invoices")
				s.exec("ALTER TABLE invoices DROP CONSTRAINT bad")
				s.awaitCount(3*customers+1, "invoices")
				for due, want := range map[time.Time]int{first: customers, second: customers, third: customers + 1} {
					if got := s.count("invoices WHERE night = $1", due); got != want {
						t.Errorf("%v: got %d invoices, want %d", due, got, want)
					}
				}
			})
		})
	}
}

// No second has more than 100 calls, even around a crash, and the loop uses most of its quota.
func TestQuota(t *testing.T) {
	t.Setenv("QUOTA", "1")
	synctest.Test(t, func(t *testing.T) {
		const customers = 1500
		time.Sleep(2*time.Hour - 30*time.Second)
		s := newService(t, customers)
		s.startInvoices()
		time.Sleep(30 * time.Second)
		for second, before := 1, 0; before < customers; second++ {
			time.Sleep(time.Second)
			now := s.count("invoices")
			if now-before > 100 || second > 40 {
				t.Fatalf("second %d: got %d invoices after %d, want up to 100 a second and all within 40 s", second, now, before)
			}
			before = now
			if second == 5 {
				s.Kill(s.AwaitOwner(s.Node(0).Shard("invoices").ID()))
			}
		}
	})
}

// The token column accepts the same owner again and a new owner. It refuses a former owner with an error.
func TestTokenColumn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers = 40
		s := newService(t, customers)
		s.exec("UPDATE customers SET token = 9223372036854775807 WHERE name = '7'") // A later owner has written this row.
		for _, n := range s.Nodes() {
			go runBilling(t.Context(), n, s.db)
		}
		s.awaitCount(customers-1, "customers WHERE billed = 7 AND token > 0")
		s.Kill(0)
		s.exec("UPDATE customers SET used = 8")
		s.awaitCount(customers-1, "customers WHERE billed = 8")
		s.awaitFailure("billing", "7")
		if s.count("customers WHERE name = '7' AND billed = 0") != 1 {
			t.Error("a former owner has changed the row")
		}
	})
}

// The shard column fits a cluster with any number of shards, and refuses a row that no owner would list.
func TestShardColumn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers = 100
		s := newService(t, 0)
		s.AwaitReady()
		s.exec(os.Getenv("ADD_SHARD"))
		defer s.exec("ALTER TABLE customers DROP shard")
		for _, row := range []string{"(name) VALUES ('a')", "(name, shard) VALUES ('a', 0)"} {
			if _, err := s.db.Exec(t.Context(), "INSERT INTO customers "+row); err == nil {
				t.Errorf("got no error for the row %s", row)
			}
		}
		for i := range customers {
			if err := addCustomer(t.Context(), s.Node(0), s.db, fmt.Sprint("customer-", i)); err != nil {
				t.Fatal(err)
			}
		}
		s.startPaged(sweep.Loop{Name: "paged", Every: time.Hour})
		s.awaitCount(customers, "customers WHERE billed = 1")
	})
}

// startPaged runs a loop with the guide's Page, which sets the column billed to 1.
func (s *service) startPaged(l sweep.Loop) {
	l.Do = func(ctx context.Context, _ sweep.Part, name string) error {
		_, err := s.db.Exec(ctx, "UPDATE customers SET billed = 1 WHERE name = $1", name)
		return err
	}
	for _, n := range s.Nodes() {
		l.Page = func(ctx context.Context, p sweep.Part, after string) ([]string, error) {
			return pageCustomers(ctx, n, s.db, p, after)
		}
		go l.Run(s.t.Context(), n)
	}
}

// A shard column from a cluster of 16 shards leaves no customer out in a cluster of 4. The last shard has several pages.
func TestFewerShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers, formerShards = 1500, 16
		s := newService(t, 0)
		s.exec(os.Getenv("ADD_SHARD"))
		defer s.exec("ALTER TABLE customers DROP shard")
		var names []string
		var shards []int
		for i := range customers {
			names = append(names, fmt.Sprint("customer-", i))
			shards = append(shards, node.ShardOf(names[i], formerShards))
		}
		s.exec("INSERT INTO customers (name, shard) SELECT unnest($1::text[]), unnest($2::int[])", names, shards)

		var finished atomic.Bool
		l := sweep.Loop{Name: "paged", Schedule: cron.Daily(0, 1, time.UTC)}
		l.Finished = func(context.Context, sweep.Status) error {
			finished.Store(true)
			return nil
		}
		s.startPaged(l)
		time.Sleep(time.Minute)
		s.Await("the end of the round", finished.Load)
		if got := s.count("customers WHERE billed = 1"); got != customers {
			t.Errorf("got %d billed customers at the end of the round, want %d", got, customers)
		}
	})
}

// With a lock in memory, the calls for a key overlap neither each other nor Do, also during a rolling restart.
func TestAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 4})
		keys := []string{"a", "b", "c", "d"}
		var running [4]atomic.Int32
		var visits, calls atomic.Int32
		work := func(key string, done *atomic.Int32) func() error {
			return func() error {
				inKey := &running[slices.Index(keys, key)]
				if inKey.Add(1) > 1 {
					t.Errorf("the work for %q overlaps", key)
				}
				defer inKey.Add(-1)
				time.Sleep(300 * time.Millisecond)
				done.Add(1)
				return nil
			}
		}
		method := call.Method[int, int]{Name: "work"}
		start := func(n *node.Node) {
			var busy sync.Map
			_, err := method.Handle(n, func(ctx context.Context, key string, _ int) (int, error) {
				return 0, alone(ctx, &busy, key, work(key, &calls))
			})
			if err != nil {
				t.Fatal(err)
			}
			l := sweep.Loop{Name: "work", Every: time.Second}
			l.Keys = func(context.Context) ([]string, error) { return keys, nil }
			l.Do = func(ctx context.Context, _ sweep.Part, key string) error {
				return alone(ctx, &busy, key, work(key, &visits))
			}
			go l.Run(ctx, n)
			for _, key := range keys {
				go func() { // Stops with the node.
					for ; n.Err() == nil && ctx.Err() == nil; time.Sleep(time.Second) {
						method.Call(ctx, n, key, 0)
					}
				}()
			}
		}
		for _, n := range c.Nodes() {
			start(n)
		}
		for i := range 3 {
			time.Sleep(10 * time.Second)
			c.Shutdown(i)
			c.Restart(i)
			start(c.Node(i))
		}
		if visits.Load() < 40 || calls.Load() < 40 {
			t.Errorf("got %d visits and %d calls, want at least 40 of each", visits.Load(), calls.Load())
		}
	})
}

// alone is a lock in memory for each key.
func alone(ctx context.Context, busy *sync.Map, key string, work func() error) error {
	done := make(chan struct{})
	for ctx.Err() == nil {
		other, taken := busy.LoadOrStore(key, done)
		if !taken {
			defer close(done)
			defer busy.Delete(key)
			return work()
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Support gets a new invoice although the holder dies at once. A night that the loop does not know keeps its invoice.
func TestReissue(t *testing.T) {
	t.Setenv("OVERWRITE", "1")
	synctest.Test(t, func(t *testing.T) {
		night := time.Now().Add(2 * time.Hour)
		time.Sleep(time.Until(night) - 15*time.Second)
		s := newService(t, 10)
		s.startInvoices()
		s.awaitCount(10, "invoices")
		s.exec("UPDATE invoices SET cents = 1; INSERT INTO invoices VALUES ('7', '1999-12-31 02:00Z', 1)")
		support := s.slowPool()
		if err := reissue(t.Context(), s.Node(0), support, "7", 200, night.AddDate(0, 0, -1)); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("got %v for an unknown night, want ErrInvalid", err)
		}
		time.Sleep(2 * time.Second) // A crash repeats the latest second of work.
		if err := reissue(t.Context(), s.Node(0), support, "7", 250, night); err != nil {
			t.Fatal(err)
		}
		s.Kill(s.AwaitOwner(s.Node(0).Shard("7").ID()))
		s.awaitCount(1, "invoices WHERE cents = 250 AND customer = '7'")
		if got := s.count("invoices WHERE cents = 1"); got != 10 {
			t.Errorf("got %d old invoices, want 10", got)
		}
	})
}

// A slow commit costs no invoice, even if Do first looks for the invoice and then does nothing.
func TestReissue_DoLooksFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		night := time.Now().Add(time.Minute)
		s := newService(t, 0)
		var calls atomic.Int32
		l := nightly("invoices", func(ctx context.Context, key string) error {
			defer calls.Add(1)
			_, err := s.db.Exec(ctx, `INSERT INTO invoices SELECT $1::text, $2, 100
				WHERE NOT EXISTS (SELECT FROM invoices WHERE customer = $1)`, key, night)
			return err
		})
		for _, n := range s.Nodes() {
			go l.Run(t.Context(), n)
		}
		time.Sleep(time.Until(night))
		s.awaitCount(60, "invoices")
		if err := reissue(t.Context(), s.Node(0), s.slowPool(), "7", 250, night); err != nil {
			t.Fatal(err)
		}
		s.Await("the repeated call", func() bool { return calls.Load() > 60 })
		if got := s.count("invoices"); got != 60 {
			t.Errorf("got %d invoices, want 60", got)
		}
	})
}

// slowPool returns a pool in which each statement, including a commit, takes 300 ms to reach the database.
func (s *service) slowPool() *pgxpool.Pool {
	config := s.db.Config()
	config.ConnConfig.Tracer = slowTracer{}
	db, err := pgxpool.NewWithConfig(s.t.Context(), config)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(db.Close)
	return db
}

type slowTracer struct{}

func (slowTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	time.Sleep(300 * time.Millisecond)
	return ctx
}

func (slowTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// nightly returns a loop for 60 keys whose first round is due a minute after the start of virtual time.
func nightly(name string, do func(ctx context.Context, key string) error) sweep.Loop {
	l := sweep.Loop{Name: name, Schedule: cron.Daily(0, 1, time.UTC), Concurrency: 2}
	l.Keys = func(context.Context) (keys []string, _ error) {
		for i := range 60 {
			keys = append(keys, fmt.Sprint(i))
		}
		return keys, nil
	}
	l.Do = func(ctx context.Context, _ sweep.Part, key string) error { return do(ctx, key) }
	return l
}

func countKeys(m *sync.Map) (n int) {
	for range m.Range {
		n++
	}
	return n
}

// No invoice precedes the end of the roll-up, although that has an outage and loses a node.
func TestAfterRollup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repaired := time.Now().Add(105 * time.Second)
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 3})
		var rolled, invoiced sync.Map
		for _, n := range c.Nodes() {
			rollup := nightly("rollup", func(_ context.Context, key string) error {
				if key >= "3" && time.Now().Before(repaired) {
					return errors.New("the usage is not there")
				}
				rolled.Store(key, nil)
				return nil
			})
			invoices := nightly("invoices", func(_ context.Context, key string) error {
				if countKeys(&rolled) < 60 {
					t.Errorf("%s is invoiced before the roll-up has finished", key)
				}
				invoiced.Store(key, nil)
				return nil
			})
			list := invoices.Keys
			invoices.Keys = func(ctx context.Context) ([]string, error) {
				if err := afterRollup(ctx, n); err != nil {
					return nil, err
				}
				return list(ctx)
			}
			go rollup.Run(t.Context(), n)
			go invoices.Run(t.Context(), n)
		}
		time.Sleep(time.Until(repaired) - 30*time.Second)
		c.Kill(0)
		time.Sleep(time.Until(repaired))
		c.Await("all invoices", func() bool { return countKeys(&invoiced) == 60 })
	})
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// While the provider refuses, each process sends only the requests that were under way. A crash loses no key.
func TestRetryAfter(t *testing.T) {
	for name, header := range map[string]func(until time.Time) string{
		"Seconds": func(until time.Time) string { return fmt.Sprint(int(time.Until(until).Seconds()) + 1) },
		"Date":    func(until time.Time) string { return until.UTC().Format(http.TimeFormat) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				until := time.Now().Add(100 * time.Second)
				var served sync.Map
				var refused atomic.Int32
				client := &http.Client{Transport: transportFunc(func(r *http.Request) (*http.Response, error) {
					if time.Now().Before(until) {
						refused.Add(1)
						return &http.Response{StatusCode: 429, Header: http.Header{"Retry-After": {header(until)}}}, nil
					}
					served.Store(r.URL.Path, nil)
					return &http.Response{StatusCode: 200}, nil
				})}
				c := nodetest.New(t, 3, &nodetest.Options{Shards: 3})
				for _, n := range c.Nodes() {
					p := &provider{client: client}
					l := nightly("invoices", func(ctx context.Context, key string) error {
						req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://provider.test/"+key, nil)
						return p.send(req)
					})
					l.Wait = p.wait
					go l.Run(t.Context(), n)
				}
				time.Sleep(time.Until(until) - 20*time.Second)
				c.Kill(0)
				c.Await("all keys", func() bool { return countKeys(&served) == 60 })
				if got := refused.Load(); got == 0 || got > 6 {
					t.Errorf("got %d refused requests, want at most one for each of the 6 callers", got)
				}
			})
		})
	}
}
