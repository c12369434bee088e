package main

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// syncTasks makes the request's key the only task of its set. The task's value is the request's value
// with the number of the round, which the record "rounds/VALUE" counts.
func syncTasks(ctx context.Context, n *node.Node, q protocol.Request) error {
	set, err := openSet(ctx, n, q.Key)
	if err != nil {
		return err
	}
	counter := "rounds/" + q.Value
	list := func(ctx context.Context) (map[string]string, error) {
		round, err := n.Shard(counter).Add(ctx, counter, 1)
		return map[string]string{q.Key: fmt.Sprint(q.Value, " ", round)}, err
	}
	background(q, func(ctx context.Context) error { return set.Sync(ctx, 200*time.Millisecond, list) })
	return nil
}
