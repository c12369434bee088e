package entity_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
)

// Each key has its own state. A call that repeats an idempotency key gets the first call's answer.
func Example() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	type Account struct{ Balance int }
	accounts, err := entity.Open[Account](ctx, n, "accounts", nil)
	if err != nil {
		log.Fatal(err)
	}
	deposit := entity.Define(accounts, "deposit", func(_ context.Context, e *entity.Entity[Account], cents int) (int, error) {
		e.State.Balance += cents
		return e.State.Balance, nil
	})
	go accounts.Serve(ctx) // Stops with the node.

	for _, payment := range []string{"payment-1", "payment-1", "payment-2"} {
		balance, err := deposit.CallWithID(ctx, "acme", payment, 100)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(payment, balance)
	}
	// Output:
	// payment-1 100
	// payment-1 100
	// payment-2 200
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
