package ids_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/ids"
)

// Each process has its own Generator, and each Generator has its own block. Without Min, the IDs
// would start at the date of the bootstrap in microseconds.
func ExampleGenerator() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	for range 2 {
		orders, err := ids.New(n, "orders", &ids.Options{Min: 1})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(orders.Next(ctx))
		fmt.Println(orders.Next(ctx))
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
	// 1001 <nil>
	// 1002 <nil>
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
