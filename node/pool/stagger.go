package pool

import (
	"time"

	"github.com/cespare/xxhash/v2"
)

// A large change is spread over staggerPerMove for each move, or staggerPerWorker for each worker if
// that is less.
const (
	staggerPerMove   = 400 * time.Microsecond
	staggerPerWorker = 40 * time.Millisecond
	// A change is large if it has largeChange moves, in a pool of largePool workers.
	largeChange = 64
	largePool   = 8
)

// A stagger is the period over which the workers act on one change of the plan.
type stagger struct {
	began  time.Time
	period time.Duration
}

// staggerPeriod returns the period for the change between two views, or zero if it is not large.
func staggerPeriod(from, to *view) time.Duration {
	if len(to.workers) < largePool || to.sharesTable(from) {
		return 0
	}
	moves := 0
	for i := range to.table {
		if len(from.table) != len(to.table) || from.table[i].Worker != to.table[i].Worker {
			moves++
		}
	}
	if moves < largeChange {
		return 0
	}
	return min(time.Duration(moves)*staggerPerMove, time.Duration(len(to.workers))*staggerPerWorker)
}

// turn returns when a worker requests its new locks in a shard. Those requests stay together, so
// that they share messages. The former holders compute the same time.
func (s stagger) turn(worker string, shard int) time.Time {
	h := xxhash.NewWithSeed(uint64(shard))
	_, _ = h.WriteString(worker)
	return s.began.Add(time.Duration(h.Sum64() % uint64(s.period)))
}
