package cli

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// openTasks opens a set, in a pool unless poolName is "-".
func openTasks(ctx context.Context, n *node.Node, name, poolName string) (*task.Set[string], error) {
	if poolName == "-" {
		return task.Open[string](ctx, n, name, nil)
	}
	p, err := pool.Open(ctx, n, poolName, 10)
	if err != nil {
		return nil, err
	}
	return task.Open[string](ctx, n, name, &task.Options{Pool: p})
}

// fillTasks creates a set whose values are the errors of its tasks.
func fillTasks(ctx context.Context, n *node.Node, name, poolName string) {
	if set, err := openTasks(ctx, n, name, poolName); err == nil {
		set.Replace(ctx, map[string]string{"acme/eu": "", "globex": "", "broken": "no \x1b[31mdatabase"})
	}
}

func runTasks(ctx context.Context, n *node.Node, name, poolName string) {
	if set, err := openTasks(ctx, n, name, poolName); err == nil {
		set.Run(ctx, func(ctx context.Context, t *task.Task[string]) error {
			if t.Value == "" {
				<-ctx.Done()
			}
			return errors.New(t.Value)
		})
	}
}
