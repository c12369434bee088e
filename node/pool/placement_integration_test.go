//go:build integration

package pool

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// Many small pools are spread over their workers, whichever worker starts first, and then stay.
func TestPool_SmallPools(t *testing.T) {
	for _, c := range []struct {
		name        string
		pools, size int
		stagger     time.Duration
		load        *LoadOptions
	}{
		{"OnePartition", 18, 1, 10 * time.Second, nil},
		{"Together", 9, 2, 0, nil},
		{"OddPartition", 9, 4, time.Second, nil},
		{"WithLoad", 9, 1, 10 * time.Second, &LoadOptions{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withFleet(t, 1, 2, func(t *testing.T, f *fleet) {
				var workers sync.WaitGroup
				t.Cleanup(workers.Wait)
				for i := range 3 {
					for k := range c.pools {
						p, err := Open(t.Context(), f.Node(i), fmt.Sprint("small-", k), c.size)
						if err != nil {
							t.Fatal(err)
						}
						workers.Go(func() {
							defer p.Close()
							_ = p.Own(t.Context(), &OwnOptions{Load: c.load}, func(ctx context.Context, part *Partition) error {
								defer f.count(i, part)()
								for syncx.Sleep(ctx, time.Second) {
									part.AddLoad(100)
								}
								return nil
							})
						})
					}
					time.Sleep(c.stagger)
				}
				f.awaitCounts(c.size, slices.Repeat([]int{c.pools * c.size / 3}, 3)...)
				f.wantIdle()
			})
		})
	}
}
