package main

import (
	"context"
	"errors"
	"log"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
	"github.com/oarlock/oarlock/node/task"
)

// tasks executes an operation on the set whose name begins the request's key.
func tasks(ctx context.Context, n *node.Node, q protocol.Request) error {
	set, err := openSet(ctx, n, q.Key)
	if err != nil {
		return err
	}
	if q.Op == "put-task" {
		return set.Put(ctx, q.Key, q.Value)
	}
	if q.Op == "wake-task" {
		waker, ok := any(set).(interface {
			Wake(context.Context, string) error
		})
		if !ok { // The worker is also built against release 0.12.0.
			return errors.New("this release cannot wake tasks")
		}
		return waker.Wake(ctx, q.Key)
	}
	background(q, func(ctx context.Context) error {
		if q.Op == "fail-tasks" {
			return set.Run(ctx, func(context.Context, *task.Task[string]) error { return errors.New("wrong password") })
		}
		return tenants.Run(ctx, n, set, func(err error) { log.Fatal(err) })
	})
	return nil
}

func openSet(ctx context.Context, n *node.Node, key string) (*task.Set[string], error) {
	name, _, _ := strings.Cut(key, "/")
	return tenants.Open(ctx, n, name)
}
