package task_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/task"
)

// A service gets its node from package app, which has the same example as a whole program.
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
	n, closeNode := openNode(ctx)
	defer closeNode()
	tenants, err := task.Open[Tenant](ctx, n, "tenants", nil)
	if err != nil {
		log.Fatal(err)
	}
	if err := tenants.Put(ctx, "acme", Tenant{Plan: "gold"}); err != nil {
		log.Fatal(err)
	}
	err = tenants.Run(ctx, work)
	if ctx.Err() == nil {
		log.Fatal(err)
	}
	// Output: working for acme on the plan gold
}

// openNode starts a cluster of one node for an example.
func openNode(ctx context.Context) (n *node.Node, stop func()) {
	dir, err := os.MkdirTemp("", "oarlock")
	if err != nil {
		log.Fatal(err)
	}
	n, err = node.Open(ctx, node.Config{Name: "app-1", Dir: dir, Bind: "127.0.0.1:0", Bootstrap: 1, Shards: 1, Replicas: 1})
	if err == nil {
		err = n.Ready(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	return n, func() {
		_ = n.Close()
		_ = os.RemoveAll(dir)
	}
}
