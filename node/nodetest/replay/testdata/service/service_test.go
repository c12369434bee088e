// Package service has the tests of a user of oarlock.
package service

import (
	"context"
	"fmt"
	"hash/fnv"
	"log"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The test prints a digest of the times, tokens and revisions of all writes during some failovers.
func TestFailover(t *testing.T) {
	digest := fnv.New64a()
	trace := log.New(digest, "", 0)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 2, Log: hclog.LevelFromString(os.Getenv("SERVICE_LOG"))})
		write := func(ctx context.Context, o node.Ownership) error {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				revision, err := o.Shard().Put(ctx, "key", nil, nil)
				trace.Println(time.Now().UnixNano(), o.Token(), revision, err)
			}
			return nil
		}
		for _, n := range c.Nodes() {
			go n.Own(t.Context(), nil, write)
		}
		for range 3 {
			time.Sleep(3 * time.Second)
			owner := c.AwaitOwner(1)
			c.Kill(owner)
			time.Sleep(3 * time.Second)
			c.Restart(owner)
			go c.Node(owner).Own(t.Context(), nil, write)
		}
	})
	fmt.Printf("digest %x\n", digest.Sum64())
}

// The lock excludes other nodes, but not the two workers that share it. They check and mark an invoice
// in separate critical sections.
func TestInvoices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitReady()
		lock, err := c.Node(0).Shard("billing").Lock(t.Context(), "billing", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer lock.Unlock(t.Context())
		var mu sync.Mutex
		var sent [8]bool
		var workers sync.WaitGroup
		for range 2 {
			workers.Go(func() {
				for invoice := range sent {
					time.Sleep(time.Second)
					mu.Lock()
					done := sent[invoice]
					mu.Unlock()
					if done {
						continue
					}
					mu.Lock()
					if sent[invoice] {
						t.Errorf("invoice %d was sent twice at %v", invoice, time.Now().UTC())
					}
					sent[invoice] = true
					mu.Unlock()
				}
			})
		}
		workers.Wait()
	})
}
