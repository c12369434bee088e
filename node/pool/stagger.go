package pool

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/pool/internal/assign"
)

// If hundreds of workers requested their locks at once, the renewals of their sessions would wait
// behind those requests. A large change is therefore spread over staggerPerMove for each move, or
// staggerPerWorker for each worker if that is less.
const (
	staggerPerMove   = 400 * time.Microsecond
	staggerPerWorker = 40 * time.Millisecond
	// A change is large if it has largeChange moves, in a pool of largePool workers.
	largeChange = 64
	largePool   = 8
)

// A stagger is the period over which the workers act on one change of the plan.
type stagger time.Duration

func newStagger(from, to assign.Table, workers int) stagger {
	moves := 0
	for i := range to {
		if len(from) != len(to) || from[i].Worker != to[i].Worker {
			moves++
		}
	}
	if moves < largeChange || workers < largePool {
		return 0
	}
	return stagger(min(time.Duration(moves)*staggerPerMove, time.Duration(workers)*staggerPerWorker))
}

// turn returns how long a worker waits before it requests its new locks in a shard. Those requests
// stay together, so that they share messages. The former holders compute the same time.
func (s stagger) turn(worker string, shard int) time.Duration {
	if s == 0 {
		return 0
	}
	h := xxhash.NewWithSeed(uint64(shard))
	_, _ = h.WriteString(worker)
	return time.Duration(h.Sum64() % uint64(s))
}

// awaitTurn waits until the partition's assignee may request the lock. It reports whether the plan is
// changing in turns.
func (s *slot) awaitTurn(ctx context.Context) (staggered bool) {
	v := s.view.Load()
	if time.Since(v.staggered) > time.Duration(v.stagger)+courtesy {
		return false
	}
	sleep(ctx, time.Until(v.staggered.Add(v.stagger.turn(v.assignee(s.id.index), s.shard.ID()))))
	return true
}
