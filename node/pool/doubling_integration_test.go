//go:build integration

package pool

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// Each key keeps one holder and rising tokens while the pool doubles twice among faults.
func TestPool_Resize_Faults(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("Seed", seed), func(t *testing.T) {
			withFleet(t, 3, 2, func(t *testing.T, f *fleet) {
				rng, size := rand.New(rand.NewPCG(seed, 0)), 4
				slow := func(ctx context.Context, _ *Partition) error {
					<-ctx.Done()
					time.Sleep(rand.N(3 * time.Second))
					return nil
				}
				for i := 1; i < 5; i++ {
					f.work(i, size, nil, slow)
				}
				control := f.open(0, size)
				f.awaitCounts(size, 1, 1, 1, 1)
				for range 2 {
					size *= 2
					f.Isolate(1 + rng.IntN(4))
					f.Pause(3 + rng.IntN(2))
					time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
					if err := control.Resize(t.Context(), size); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Duration(rng.IntN(8000)) * time.Millisecond)
					f.Resume(3)
					f.Resume(4)
					f.Heal()
					time.Sleep(time.Second)
				}
				f.awaitCounts(16, 4, 4, 4, 4)
			})
		})
	}
}
