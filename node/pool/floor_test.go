package pool

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A recovery can lose a floor that a worker remembers, and so admit a worker with an older size. The
// first worker must then raise the floor again, and wait for that holder.
func TestSlot_Acquire_LostFloor(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		stale, half := f.open(1, 2), newWorker(f.open(0, 4)).newSlot(partitionID{4, 2})
		acquireHalf := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			lock, err := half.acquire(ctx)
			if err != nil {
				return err
			}
			return lock.Unlock(ctx)
		}
		if err := acquireHalf(); err != nil {
			t.Fatal(err)
		}
		if _, err := half.shard.Delete(t.Context(), half.keys.key(floorKey)); err != nil {
			t.Fatal(err)
		}
		whole, err := acquireAs(t, stale, partitionID{2, 0}, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if acquireHalf() == nil {
				t.Fatal("a key has two holders")
			}
		}
		stale.unlock(whole)
		if err := acquireHalf(); err != nil {
			t.Errorf("after the release of the whole: got %v, want the half", err)
		}
		if _, err := acquireAs(t, stale, partitionID{2, 0}, time.Second); !errors.Is(err, errSuperseded) {
			t.Errorf("the whole: got %v, want errSuperseded", err)
		}
	})
}
