package task_test

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/task"
)

func Example() {
	type Tenant struct{ Plan string }
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	work := func(ctx context.Context, t *task.Task[Tenant]) error {
		fmt.Println("working for", t.Key, "on the plan", t.Value.Plan)
		stop() // This ends the example.
		<-ctx.Done()
		return nil
	}
	args := []string{"--dev", "--http=127.0.0.1:0", "--listen=127.0.0.1:0", "--log-level=error"}
	err := app.Run(ctx, args, nil, func(ctx context.Context, a *app.App) error {
		tenants, err := task.Open[Tenant](ctx, a.Node, "tenants", nil)
		if err != nil {
			return err
		}
		a.Go(func(ctx context.Context) error { return tenants.Run(ctx, work) })
		return tenants.Put(ctx, "acme", Tenant{Plan: "gold"})
	})
	if err != nil {
		fmt.Println(err)
	}
	// Output: working for acme on the plan gold
}
