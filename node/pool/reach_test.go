package pool

import (
	"testing"
	"time"
)

// A worker that reaches the owners only through two relays still gives up and takes over partitions.
func TestOwn_TwoRelays(t *testing.T) {
	withFleet(t, 3, 1, func(t *testing.T, f *fleet) {
		const size, limit = 8, 10 * time.Second
		f.PinOwner(1, 0)
		f.PinOwner(2, 0)
		f.work(3, size, nil, nil)
		f.awaitCounts(size, size)
		f.Drop(3, 0)
		f.Drop(3, 1)
		f.Drop(2, 0)
		defer f.Heal()
		other := f.work(0, size, nil, nil)
		if took := f.awaitCounts(size, size/2, size/2); took > limit {
			t.Errorf("got the partitions released after %v, want at most %v", took, limit)
		}
		other.cancel()
		if took := f.awaitCounts(size, size); took > limit {
			t.Errorf("got the partitions taken over after %v, want at most %v", took, limit)
		}
	})
}
