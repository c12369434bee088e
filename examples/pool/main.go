//go:build unix

// Pool is a worker that processes the mailboxes of 1,000 tenants, one of which is far busier than the
// others. A pool divides the tenants among any number of workers, by their load.
//
//	go run ./examples/pool
//
// That command runs a demo. With the flags of package app, such as --dev, the program is one process of
// the service.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	poolName   = "mailboxes"
	partitions = 256 // a multiple of the number of shards, and many for each worker
	tenants    = 1000
	hotTenant  = "tenant-7"
)

func main() {
	runDemo() // Delete this line and demo.go in a service of your own.
	app.Main(setup)
}

func setup(ctx context.Context, a *app.App) error {
	if err := a.Node.Ready(ctx); err != nil {
		return err
	}
	p, err := pool.Open(ctx, a.Node, poolName, partitions)
	if err != nil {
		return err
	}
	options := &pool.OwnOptions{Load: &pool.LoadOptions{Interval: time.Second}}
	a.Go(func(ctx context.Context) error { return p.Own(ctx, options, work) })
	go logShare(ctx, a.Node) // stops with ctx
	return nil
}

// work processes the tenants of one partition. No other process handles them meanwhile, so their
// cursors can stay in memory until the partition is handed over.
func work(ctx context.Context, part *pool.Partition) error {
	var owned []string
	for i := range tenants {
		if tenant := fmt.Sprint("tenant-", i); part.Contains(tenant) {
			owned = append(owned, tenant)
		}
	}
	cursors := map[string]int{}
	for poll := time.Tick(250 * time.Millisecond); len(owned) > 0; {
		select {
		case <-poll:
		case <-ctx.Done():
			return saveCursors(ctx, part, cursors)
		}
		failed := 0
		for _, tenant := range owned {
			// One tenant must not hold up the others, so its failure is only logged.
			if err := pollTenant(ctx, part, tenant, cursors); err != nil && ctx.Err() == nil {
				slog.Error("cannot process a tenant", "tenant", tenant, "err", err)
				failed++
			}
		}
		if failed == len(owned) { // Own retries, and a broken release halts its rollout.
			return errors.Join(errors.New("all tenants have failed"), saveCursors(ctx, part, cursors))
		}
	}
	return nil
}

// pollTenant processes a tenant's new messages, and advances its cursor.
func pollTenant(ctx context.Context, part *pool.Partition, tenant string, cursors map[string]int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, loaded := cursors[tenant]; !loaded {
		cursor, err := loadCursor(ctx, part, tenant)
		if err != nil {
			return err
		}
		cursors[tenant] = cursor
	}
	messages := process(tenant)
	cursors[tenant] += messages
	part.AddLoad(float64(messages))
	return nil
}

// process stands for the real work. It returns the number of messages that it handled.
func process(tenant string) int {
	if tenant == hotTenant {
		return 300
	}
	return 2
}

func loadCursor(ctx context.Context, part *pool.Partition, tenant string) (int, error) {
	record, err := part.Shard().Get(ctx, "cursors/"+tenant)
	if errors.Is(err, node.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(record.Value))
}

// saveCursors may run after ctx has ended. A hand-over waits for it, so the partition is still held. If
// the partition was lost instead, the guard rejects the write, and the next holder repeats the work.
func saveCursors(ctx context.Context, part *pool.Partition, cursors map[string]int) error {
	if len(cursors) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 8*time.Second) // below DrainTimeout
	defer cancel()
	var save node.Txn
	for tenant, cursor := range cursors {
		save.Then = append(save.Then, node.PutOp("cursors/"+tenant, []byte(strconv.Itoa(cursor)), nil))
	}
	_, err := part.Shard().Txn(ctx, save)
	if err != nil {
		slog.Error("cannot save the cursors", "partition", part.Index(), "err", err)
	}
	return err
}

// logShare logs this worker's share when it has changed and no partition is moving, until ctx ends.
func logShare(ctx context.Context, n *node.Node) {
	moving := func(a pool.Assignment) bool { return a.Holder == "" || a.Holder != a.Worker }
	for held, workers := 0, 0; ctx.Err() == nil; time.Sleep(2 * time.Second) {
		plan, err := pool.Describe(ctx, n, poolName)
		if err != nil || slices.ContainsFunc(plan.Partitions, moving) {
			continue
		}
		for _, w := range plan.Workers {
			if w.ID == n.ID() && w.Load > 0 && (w.Held != held || len(plan.Workers) != workers) {
				held, workers = w.Held, len(plan.Workers)
				slog.Info("share", "partitions", held, "load", int(w.Load), "hot", plan.For(hotTenant).Holder == w.ID, "workers", workers)
			}
		}
	}
}
