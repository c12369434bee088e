package pool_test

import (
	"context"
	"log"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
)

// Each tenant is synchronized by one worker at a time, and the workers are balanced by the number of
// tenants that they handle.
func ExamplePool_Own() {
	var (
		n       *node.Node // from node.Open
		tenants []string
	)
	ctx := context.Background()
	p, err := pool.Open(ctx, n, "tenants", 1024)
	if err != nil {
		log.Fatal(err)
	}
	defer p.Close()
	err = p.Own(ctx, &pool.OwnOptions{Load: &pool.LoadOptions{}}, func(ctx context.Context, part *pool.Partition) error {
		for {
			for _, tenant := range tenants {
				if !part.Contains(tenant) {
					continue
				}
				if _, err := n.Shard(tenant).Guarded(part).Add(ctx, "syncs/"+tenant, 1); err != nil {
					return err
				}
				part.AddLoad(1)
			}
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return nil
			}
		}
	})
	log.Print(err) // The node has stopped.
}
