package pool_test

import (
	"context"
	"errors"
	"log"
	"math/rand/v2"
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
		syncTenant := func(tenant string) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := part.Shard().Guarded(part).Add(ctx, "syncs/"+tenant, 1)
			return err
		}
		for {
			began, synced, failed := time.Now(), 0, 0
			for _, i := range rand.Perm(len(tenants)) { // A few slow tenants must not end every round.
				tenant := tenants[i]
				if !part.Contains(tenant) {
					continue
				}
				switch err := syncTenant(tenant); {
				case ctx.Err() != nil:
					return nil
				case err != nil: // One tenant must not hold up the others.
					log.Printf("cannot sync %s: %v", tenant, err)
					failed++
				default:
					part.AddLoad(1)
					synced++
				}
				if synced == 0 && time.Since(began) > 5*time.Second {
					break // A broken release must fail soon.
				}
			}
			// An empty partition tries a dummy. Otherwise it would count as working, and hide a broken release.
			if synced == 0 && (failed > 0 || syncTenant("dummy") != nil) {
				return errors.New("no tenant was synced") // Own retries.
			}
			select {
			case <-time.After(time.Minute):
			case <-ctx.Done():
				return nil
			}
		}
	})
	log.Print(err) // The node has stopped.
}
