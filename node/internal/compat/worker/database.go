package main

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/task"
)

// A database admits a limited number of this process's runs.
type database struct {
	started          atomic.Bool
	limit, connected atomic.Int64
}

// setLimit applies the limit in the request's value to new runs, and returns the number of connected runs.
// The first call begins to run the set.
func (d *database) setLimit(ctx context.Context, n *node.Node, q protocol.Request) (r protocol.Reply, err error) {
	limit, err := strconv.ParseInt(q.Value, 10, 64)
	if err != nil {
		return r, err
	}
	d.limit.Store(limit)
	if !d.started.Swap(true) {
		set, err := openSet(ctx, n, q.Key)
		if err != nil {
			return r, err
		}
		background(q, func(ctx context.Context) error { return set.Run(ctx, d.connect) })
	}
	return protocol.Reply{Number: uint64(min(d.connected.Load(), limit))}, nil
}

func (d *database) connect(ctx context.Context, _ *task.Task[string]) error {
	defer d.connected.Add(-1)
	if d.connected.Add(1) > d.limit.Load() {
		return errors.New("too many connections")
	}
	<-ctx.Done()
	return nil
}
