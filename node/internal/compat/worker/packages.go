package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/pool"
)

// packages executes the operations of the packages that build on a node.
func packages(ctx context.Context, n *node.Node, q protocol.Request) (r protocol.Reply, err error) {
	switch q.Op {
	case "live": // The value lasts as long as the process.
		_, err := node.Typed[int]{Shard: n.Shard(q.Key)}.Live(context.WithoutCancel(ctx), q.Key, 0)
		return r, err
	case "own-pool":
		return r, ownPool(ctx, n, q)
	case "pool":
		return asJSON(pool.Describe(ctx, n, q.Key))
	case "run-schedule":
		return r, runSchedule(n, q)
	case "bill":
		return r, bill(n, q)
	case "pause-schedule":
		return r, cron.Pause(ctx, n, q.Key)
	case "schedule":
		return asJSON(cron.Get(ctx, n, q.Key))
	case "register":
		s := discovery.Service{Name: q.Key, Addr: q.Value, Weight: 7, Tags: map[string]string{"version": "2"}}
		background(q, func(ctx context.Context) error { return discovery.Register(ctx, n, s, nil) })
		return r, nil
	case "service":
		all, err := discovery.Services(ctx, n)
		return asJSON(all[q.Key], err)
	case "hold-barrier":
		return r, holdBarrier(n, q)
	case "double-barrier":
		return r, barrier.Double(ctx, n, q.Key, q.Count, func(context.Context, int) error { return nil })
	case "count-down":
		latch, err := barrier.NewLatch(n, q.Key, q.Count)
		if err != nil {
			return r, err
		}
		return r, latch.CountDown(ctx, q.Value)
	case "id":
		g, err := ids.New(n, q.Key, &ids.Options{Block: q.Count})
		if err != nil {
			return r, err
		}
		id, err := g.Next(ctx)
		return protocol.Reply{Number: uint64(id)}, err
	}
	return r, fmt.Errorf("unknown operation %q", q.Op)
}

// ownPool makes the node a worker of a pool with q.Count partitions.
func ownPool(ctx context.Context, n *node.Node, q protocol.Request) error {
	p, err := pool.Open(ctx, n, q.Key, q.Count)
	if err != nil {
		return err
	}
	background(q, func(ctx context.Context) error {
		return p.Own(ctx, nil, func(context.Context, *pool.Partition) error { return nil })
	})
	return nil
}

// runSchedule runs the cron expression q.Value.
func runSchedule(n *node.Node, q protocol.Request) error {
	s, err := cron.Parse(q.Value, time.UTC)
	if err != nil {
		return err
	}
	background(q, func(ctx context.Context) error {
		return cron.Run(ctx, n, q.Key, s, &cron.Options{Start: q.Start}, func(_ context.Context, job cron.Job) error {
			if !q.FailAfter.IsZero() && job.Due.After(q.FailAfter) {
				return errors.New("the run fails as requested")
			}
			return nil
		})
	})
	return nil
}

// holdBarrier returns once the barrier is closed, and never opens it.
func holdBarrier(n *node.Node, q protocol.Request) error {
	result := make(chan error, 2)
	go func() { // stops when the hold is lost, or with the process
		result <- barrier.Hold(context.Background(), n, q.Key, func(ctx context.Context, _ node.Token) error {
			result <- nil
			<-ctx.Done()
			return context.Cause(ctx)
		})
	}()
	return <-result
}

// background runs work that outlives its request, and logs why the work ended.
func background(q protocol.Request, work func(context.Context) error) {
	go func() { log.Printf("%s %s ended: %v", q.Op, q.Key, work(context.Background())) }() // stops with the node
}

func asJSON[T any](v T, err error) (protocol.Reply, error) {
	if err != nil {
		return protocol.Reply{}, err
	}
	b, err := json.Marshal(v)
	return protocol.Reply{Value: string(b)}, err
}
