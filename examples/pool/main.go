//go:build unix

// Pool is a worker that processes the mailboxes of 1,000 tenants, one of which is far busier than the
// others. A pool divides the tenants among any number of workers, by their load.
//
//	go run ./examples/pool
//
// With -process, the program is one process of the service. Otherwise it runs a demo. To make the
// service your own, copy this file and delete the function script and the lines that use it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	poolName   = "mailboxes"
	partitions = 256 // a multiple of the number of shards, and many for each worker
	tenants    = 1000
	hotTenant  = "tenant-7"
)

func main() {
	config := node.Config{}
	flag.StringVar(&config.Name, "process", "", "run one process with this `name`, instead of the demo")
	flag.StringVar(&config.Dir, "dir", "", "the node's data `directory`")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1:7400", "the node's `address`")
	join := flag.String("join", "", "comma-separated `addresses` of other nodes")
	flag.DurationVar(&config.ElectionTimeout, "election", time.Second, "ElectionTimeout; raise it on a busy machine")
	flag.BoolVar(&config.NoReplicas, "stateless", false, "keep no replicas; set it on all workers but three")
	workers := flag.Int("workers", 12, "the demo's largest number of workers")
	limit := flag.Duration("limit", 90*time.Second, "the demo's time limit")
	flag.Parse()
	if *workers < 4 {
		fmt.Fprintf(os.Stderr, "-workers is %d: give at least 4\n", *workers)
		os.Exit(2)
	}
	if config.Name == "" {
		demo.Main(*limit, func(c *demo.Cluster) { script(c, *workers) })
	}
	config.Join = strings.FieldsFunc(*join, func(r rune) bool { return r == ',' })
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, config); err != nil && !errors.Is(err, context.Canceled) {
		slog.Error("stopped", "err", err)
		os.Exit(2)
	}
}

// run works until ctx ends, and then hands its partitions over.
func run(ctx context.Context, config node.Config) error {
	if !config.NoReplicas {
		config.Bootstrap, config.Shards = 3, 4
	}
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	defer n.Close()
	slog.Info("listening", "node", n.Addr())
	if err := n.Ready(ctx); err != nil {
		return err
	}
	p, err := pool.Open(ctx, n, poolName, partitions)
	if err != nil {
		return err
	}
	defer p.Close()
	slog.Info("ready")

	go logShare(ctx, n) // stops with ctx
	options := &pool.OwnOptions{Load: &pool.LoadOptions{Interval: time.Second}}
	if err := p.Own(ctx, options, work); ctx.Err() == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return n.Shutdown(ctx)
}

// work processes the tenants of one partition. No other process handles them meanwhile, so their
// cursors can stay in memory until the partition is handed over.
func work(ctx context.Context, part *pool.Partition) (err error) {
	cursors := map[string]int{}
	for i := range tenants {
		if tenant := fmt.Sprint("tenant-", i); part.Contains(tenant) {
			if cursors[tenant], err = loadCursor(ctx, part, tenant); err != nil {
				return err
			}
		}
	}
	for poll := time.Tick(250 * time.Millisecond); len(cursors) > 0; {
		select {
		case <-poll:
			for tenant := range cursors {
				messages := process(tenant)
				cursors[tenant] += messages
				part.AddLoad(float64(messages))
			}
		case <-ctx.Done():
			return saveCursors(ctx, part, cursors)
		}
	}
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

// saveCursors runs after ctx has ended. A hand-over waits for it, so the partition is still held. If
// the partition was lost instead, the guard rejects the write, and the next holder repeats the work.
func saveCursors(ctx context.Context, part *pool.Partition, cursors map[string]int) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 8*time.Second) // below DrainTimeout
	defer cancel()
	var save node.Txn
	for tenant, cursor := range cursors {
		save.Then = append(save.Then, node.PutOp("cursors/"+tenant, []byte(strconv.Itoa(cursor)), nil))
	}
	_, err := part.Shard().Guarded(part).Txn(ctx, save)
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

// script is the demo: the pool grows from three workers and shrinks again.
func script(c *demo.Cluster, workers int) {
	var all []string
	for i := range workers {
		all = append(all, fmt.Sprintf("worker-%02d", i+1))
	}
	c.Start(all[:3]...)
	c.Await("workers=3", all[:3]...)
	c.StartWith([]string{"-stateless"}, all[3:]...)
	c.Await(fmt.Sprint("workers=", workers), all...)
	c.Stop(all[3:]...)
	c.Await("workers=3", all[:3]...)
}
