package pool_test

import (
	"context"
	"log"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
)

// Each partition of a message queue is consumed by one worker at a time, and the workers are balanced by the
// messages that they handle. For recurring work on a list of keys, give the pool to a sweep.Loop instead.
func ExamplePool_Own() {
	var (
		n *node.Node // from node.Open
		// consume handles the next messages of a partition. It waits for them for at most a few seconds.
		consume func(ctx context.Context, partition int, token node.Token) (messages int, err error)
	)
	ctx := context.Background()
	p, err := pool.Open(ctx, n, "queue", 1024)
	if err != nil {
		log.Fatal(err)
	}
	defer p.Close()
	err = p.Own(ctx, &pool.OwnOptions{Load: &pool.LoadOptions{}}, func(ctx context.Context, part *pool.Partition) error {
		for ctx.Err() == nil {
			messages, err := consume(ctx, part.Index(), part.Token())
			if err != nil {
				return err // Own retries.
			}
			part.AddLoad(float64(messages))
		}
		return nil
	})
	log.Print(err) // The node has stopped.
}
