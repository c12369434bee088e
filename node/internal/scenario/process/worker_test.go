//go:build integration && unix

package process_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
)

const workerShards = 16

// beWorker increments a counter in each shard that it owns; only the owner writes that record. It
// prints "open UUID address", "ready", and "did shard token time sum" for each increment. The time
// counts from the machine's boot and is read before a successful check of the ownership. While no
// replica needs to move, it regularly prints "whole UUIDs" with the nodes that have replicas. It
// prints "fault" for each violation, and shuts down gracefully, as in a rollout.
func beWorker(ctx context.Context, name string) error {
	n, err := openInCrew(ctx, node.Config{Name: name, Shards: workerShards, ReplaceAfter: 10 * time.Second})
	if err != nil {
		return err
	}
	if err := n.Ready(ctx); err != nil {
		return errors.Join(n.Close(), ended(ctx, err))
	}
	fmt.Println("ready")
	work := func(ctx context.Context, o node.Ownership) error {
		for {
			at := sinceBoot()
			if o.Check() != nil {
				return nil
			}
			switch sum, err := o.Shard().Guarded(o).Add(ctx, "done", 1); {
			case err == nil:
				fmt.Println("did", o.Shard().ID(), uint64(o.Token()), int64(at), sum)
			case ctx.Err() == nil && !errors.Is(err, node.ErrFenced) && !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown):
				fmt.Printf("fault %q\n", err)
			}
			select {
			case <-time.After(100 * time.Millisecond):
			case <-ctx.Done():
				return nil
			}
		}
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { sayWhole(ctx, n) }) // stops with ctx
	err = n.Own(ctx, nil, work)
	if ctx.Err() == nil {
		return errors.Join(err, n.Close())
	}
	leave, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return n.Shutdown(leave)
}

// sayWhole prints the "whole" line every second while no replica needs to move.
func sayWhole(ctx context.Context, n *node.Node) {
	for ctx.Err() == nil {
		if moves, err := n.Plan(ctx); err == nil && len(moves) == 0 {
			var ids []string
			for _, s := range n.Status().Shards {
				ids = append(ids, s.Replicas...)
			}
			slices.Sort(ids)
			fmt.Println("whole", strings.Join(slices.Compact(ids), " "))
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}
