package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

// startDemo runs a sample service on n, so that there is something to look at and to operate. Its
// calls fail whenever a failure is tried, so each part ignores errors and starts again.
func startDemo(n *node.Node) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	parts := []func(context.Context, *node.Node) error{
		demoConfig, demoLock, demoLeader, demoBilling, demoService, demoPool, demoTasks, demoLoop, demoEntities,
	}
	for _, part := range parts {
		wg.Go(func() { // Stops with ctx.
			for ctx.Err() == nil {
				_ = part(ctx, n)
				syncx.Sleep(ctx, time.Second)
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

func demoConfig(ctx context.Context, n *node.Node) error {
	const key = "config/billing"
	_, _ = n.Shard(key).CompareAndSwap(ctx, key, 0, []byte(`{"currency": "EUR", "retries": 3}`), nil)
	for ctx.Err() == nil {
		key := "heartbeat/" + n.Name()
		if _, err := n.Shard(key).Put(ctx, key, []byte(date(time.Now())), &node.PutOptions{Ephemeral: true}); err != nil {
			return err
		}
		syncx.Sleep(ctx, 5*time.Second)
	}
	return nil
}

// demoLock holds a lock for minutes, while the other nodes wait for it.
func demoLock(ctx context.Context, n *node.Node) error {
	const name = "reports/monthly"
	l, err := n.Shard(name).Lock(ctx, name, nil)
	if err != nil {
		return err
	}
	select {
	case <-time.After(5 * time.Minute):
	case <-l.Revoked():
	case <-l.Done():
	case <-ctx.Done():
	}
	return l.Unlock(ctx)
}

func demoLeader(ctx context.Context, n *node.Node) error {
	return n.Shard("scheduler").Lead(ctx, "scheduler", func(ctx context.Context, _ *node.Leadership) error {
		<-ctx.Done()
		return nil
	})
}

func demoBilling(ctx context.Context, n *node.Node) error {
	o := &cron.Options{Logger: slog.New(slog.DiscardHandler)}
	return cron.Run(ctx, n, "billing", cron.Every(time.Minute), o, func(ctx context.Context, job cron.Job) error {
		name := "invoice/acme/" + date(job.Due)
		_, err := n.Shard("acme").RunOnce(ctx, name, &node.JobOptions{Keep: time.Hour}, func(context.Context, *node.Run) ([]byte, error) {
			return []byte("sent"), nil
		})
		if errors.Is(err, node.ErrAlreadyDone) {
			return nil
		}
		return err
	})
}

func demoService(ctx context.Context, n *node.Node) error {
	return discovery.Register(ctx, n, discovery.Service{Name: "billing", Addr: n.Addr(), Tags: map[string]string{"demo": "true"}},
		&discovery.RegisterOptions{Linger: time.Millisecond})
}

func demoPool(ctx context.Context, n *node.Node) error {
	p, err := pool.Open(ctx, n, "tenants", 64)
	if err != nil {
		return err
	}
	defer p.Close()
	return p.Own(ctx, &pool.OwnOptions{Load: &pool.LoadOptions{}}, func(ctx context.Context, part *pool.Partition) error {
		for syncx.Sleep(ctx, time.Second) {
			part.AddLoad(100 / float64(part.Index()+1))
		}
		return nil
	})
}

type demoFeed struct {
	URL string `json:"url"`
}

// demoTasks runs a few feeds. One of them fails on purpose, until an operator gives it a URL.
func demoTasks(ctx context.Context, n *node.Node) error {
	feeds, err := task.Open[demoFeed](ctx, n, "feeds", &task.Options{PerKey: true})
	if err != nil {
		return err
	}
	// The set is filled only once, so that an operator's changes outlast the restart of a node.
	_, err = n.Shard("feeds").RunOnce(ctx, "fill-feeds", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) {
		all := map[string]demoFeed{"weather": {}}
		for _, key := range []string{"invoices", "orders", "payments", "prices", "refunds", "reviews", "shipments", "stock"} {
			all[key] = demoFeed{"https://example.com/" + key}
		}
		return nil, feeds.Replace(ctx, all)
	})
	if err != nil && !errors.Is(err, node.ErrAlreadyDone) {
		return err
	}
	return feeds.Run(ctx, func(ctx context.Context, t *task.Task[demoFeed]) error {
		if t.Value.URL == "" {
			return errors.New("this demo task fails on purpose, because its feed has no URL: edit its value, or pause it")
		}
		<-ctx.Done()
		return nil
	})
}

// demoLoop runs rounds that are slow enough to watch. One customer fails on purpose, and so owes more and more rounds.
func demoLoop(ctx context.Context, n *node.Node) error {
	var customers []string
	for i := range 200 {
		customers = append(customers, fmt.Sprintf("customer-%03d", i+1))
	}
	return sweep.Loop{
		Name: "invoices", Schedule: cron.Every(30 * time.Second), Concurrency: 4,
		Keys: func(context.Context) ([]string, error) { return customers, nil },
		Do: func(ctx context.Context, _ sweep.Part, customer string) error {
			if customer == "customer-042" {
				return errors.New("this demo key fails on purpose, because its card has expired: retry it, or drop its rounds")
			}
			syncx.Sleep(ctx, 300*time.Millisecond)
			return ctx.Err()
		},
	}.Run(ctx, n)
}

type demoAccount struct {
	Cents int `json:"cents"`
}

// demoEntities serves accounts, and keeps paying into a few of them.
func demoEntities(ctx context.Context, n *node.Node) error {
	accounts, err := entity.Open[demoAccount](ctx, n, "accounts", nil)
	if err != nil {
		return err
	}
	deposit := entity.Define(accounts, "deposit", func(_ context.Context, e *entity.Entity[demoAccount], cents int) (int, error) {
		e.State.Cents += cents
		return e.State.Cents, nil
	})
	ctx, cancel := context.WithCancel(ctx)
	var paying sync.WaitGroup
	defer paying.Wait()
	defer cancel()
	paying.Go(func() { // Stops with ctx.
		for syncx.Sleep(ctx, 5*time.Second) {
			for _, account := range []string{"acme", "globex", "initech"} {
				_, _ = deposit.Call(ctx, account, 100)
			}
		}
	})
	return accounts.Serve(ctx)
}
