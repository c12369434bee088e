package call_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
)

func Example() {
	ctx := context.Background()
	n, stop := openNode(ctx)
	defer stop()

	errTooMuch := errors.New("the amount is too large")
	charge := call.Method[int64, int64]{Name: "charge", Errors: []error{errTooMuch}}
	remove, err := charge.Handle(n, func(ctx context.Context, customer string, cents int64) (int64, error) {
		if cents > 1000 {
			return 0, errTooMuch
		}
		o := node.OwnershipOf(ctx)
		return o.Shard().Add(ctx, "charged/"+customer, cents)
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer remove()

	fmt.Println(charge.Call(ctx, n, "acme", 100))
	fmt.Println(charge.Call(ctx, n, "acme", 50))
	_, err = charge.Call(ctx, n, "acme", 5000)
	fmt.Println(errors.Is(err, errTooMuch))
	// Output:
	// 100 <nil>
	// 150 <nil>
	// true
}

// openNode starts a cluster of one node.
func openNode(ctx context.Context) (n *node.Node, stop func()) {
	dir, err := os.MkdirTemp("", "oarlock")
	if err != nil {
		log.Fatal(err)
	}
	n, err = node.Open(ctx, node.Config{Name: "app-1", Dir: dir, Bind: "127.0.0.1:0", Bootstrap: 1, Shards: 1, Logger: hclog.NewNullLogger()})
	if err != nil {
		log.Fatal(err)
	}
	return n, func() {
		if err := errors.Join(n.Close(), os.RemoveAll(dir)); err != nil {
			log.Print(err)
		}
	}
}
