package barrier_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
)

// A failed migration keeps the barrier closed until a later one succeeds.
func ExampleHold() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	for _, result := range []error{errors.New("disk full"), nil} {
		fmt.Println(barrier.Hold(ctx, n, "schema", func(context.Context, node.Token) error { return result }))
		fmt.Println("broken:", errors.Is(barrier.Wait(ctx, n, "schema"), barrier.ErrBroken))
	}
	// Output:
	// hold barrier "schema": disk full
	// broken: true
	// <nil>
	// broken: false
}

// Three workers, normally in three processes, start together and finish together.
func ExampleDouble() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	var workers sync.WaitGroup
	for range 3 {
		workers.Go(func() {
			err := barrier.Double(ctx, n, "reindex", 3, func(_ context.Context, rank int) error {
				fmt.Println("part", rank)
				return nil
			})
			if err != nil {
				fmt.Println(err)
			}
		})
	}
	workers.Wait()
	// Unordered output:
	// part 0
	// part 1
	// part 2
}

// A part that is reported twice counts once.
func ExampleLatch() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	imports, err := barrier.NewLatch(n, "imports", 2)
	if err != nil {
		log.Fatal(err)
	}
	for _, region := range []string{"eu", "eu", "us"} {
		if err := imports.CountDown(ctx, region); err != nil {
			log.Fatal(err)
		}
		fmt.Println(imports.Remaining(ctx))
	}
	fmt.Println(imports.Wait(ctx))
	// Output:
	// 1 <nil>
	// 1 <nil>
	// 0 <nil>
	// <nil>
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
