//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/task"
)

const (
	createEvents = `CREATE TABLE %[1]s.events (tenant text, id bigint, number int, PRIMARY KEY (tenant, id));
		CREATE TABLE %[1]s.tenants (name text PRIMARY KEY, last_id bigint)`
	// insertEvent is the statement of examples/outbox. The lock on the tenant's row makes the IDs follow the commits.
	insertEvent = `WITH tenant AS (
			INSERT INTO %[1]s.tenants AS t VALUES ($1, 1) ON CONFLICT (name) DO UPDATE SET last_id = t.last_id + 1 RETURNING name, last_id
		)
		INSERT INTO %[1]s.events SELECT name, last_id, $2 FROM tenant`
	batchSize = 100
	// settleTime is how long no task must have been called before the set counts as idle.
	settleTime = 2 * time.Second
)

// tasks is the dispatcher of docs/tasks.md, which here reads a tenant's events in batches. It lacks the loop
// for missed wake-ups and the fence, because no process fails.
type tasks struct {
	set    *task.Set[struct{}]
	db     *pgxpool.Pool
	schema string
	handle func(event)
	calls  atomic.Int64
}

func openNode(ctx context.Context, s settings, index int) (*node.Node, error) {
	name := fmt.Sprint("oarlock-", index)
	n, err := node.Open(ctx, node.Config{
		Name: name, Dir: filepath.Join(s.Dir, name), Bootstrap: processes,
		Bind: proc.Loopback(s.Ports[index]), Join: []string{proc.Loopback(s.Ports[0])},
	})
	if err != nil || s.Profile == "" || index > 0 {
		return n, err
	}
	f, err := os.Create(s.Profile)
	if err != nil {
		return nil, err
	}
	return n, pprof.StartCPUProfile(f)
}

// startTasks returns once the tasks have had their first calls.
func startTasks(ctx context.Context, n *node.Node, db *pgxpool.Pool, c contestant, handle func(event)) (dispatcher, error) {
	opening, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	set, err := task.Open[struct{}](opening, n, c.Schema, nil)
	if err != nil {
		return nil, err
	}
	d := &tasks{set: set, db: db, schema: c.Schema, handle: handle}
	tenants := map[string]struct{}{}
	for i := range c.Tenants {
		tenants[strconv.Itoa(i)] = struct{}{}
	}
	if err := set.Replace(opening, tenants); err != nil {
		return nil, err
	}
	go func() { _ = set.Run(ctx, d.send) }() // Stops with the process.
	for last := int64(-1); last != d.calls.Load(); time.Sleep(settleTime) {
		last = d.calls.Load()
	}
	return d, nil
}

func (d *tasks) insert(ctx context.Context, tx pgx.Tx, e event) error {
	_, err := tx.Exec(ctx, fmt.Sprintf(insertEvent, d.schema), e.Tenant, e.Number)
	return err
}

func (d *tasks) afterCommit(ctx context.Context, e event) error { return d.set.Wake(ctx, e.Tenant) }

// send deletes events only after their handler has run, so that a crash would lose none.
func (d *tasks) send(ctx context.Context, t *task.Task[struct{}]) error {
	d.calls.Add(1)
	ctx = context.WithoutCancel(ctx) // A move would otherwise repeat events.
	for {
		var ids []int64
		var id int64
		e := event{Tenant: t.Key}
		rows, _ := d.db.Query(ctx, "SELECT id, number FROM "+d.schema+".events WHERE tenant = $1 ORDER BY id LIMIT $2", t.Key, batchSize) // ForEachRow returns the error.
		_, err := pgx.ForEachRow(rows, []any{&id, &e.Number}, func() error {
			ids = append(ids, id)
			d.handle(e)
			return nil
		})
		if err != nil || len(ids) == 0 {
			return err
		}
		_, err = d.db.Exec(ctx, "DELETE FROM "+d.schema+".events WHERE tenant = $1 AND id = ANY ($2)", t.Key, ids)
		if err != nil || len(ids) < batchSize {
			return err
		}
	}
}

// countRevisions returns how many writes have changed records, in all shards together.
func countRevisions(ctx context.Context, n *node.Node) (sum int, _ error) {
	for shard := range n.Shards() {
		result, err := shard.Txn(ctx, node.Txn{If: []node.Cond{node.KeyAbsent("none")}})
		if err != nil {
			return 0, err
		}
		sum += int(result.Revision)
	}
	return sum, nil
}
