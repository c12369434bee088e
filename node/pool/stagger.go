package pool

import (
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/syncx"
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

// untilTurn returns the time until the partition's assignee may request the lock, and whether the plan
// is changing in turns.
func (s *slot) untilTurn() (wait time.Duration, staggered bool) {
	v := s.view.Load()
	if time.Since(v.staggered) > time.Duration(v.stagger)+courtesy {
		return 0, false
	}
	return time.Until(v.staggered.Add(v.stagger.turn(v.assignee(s.id.index), s.shard.ID()))), true
}

// holdFor waits for d, but no longer than the next holder or a shutdown can wait.
func (s *slot) holdFor(ctx context.Context, lock *node.Lock, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	select {
	case <-s.shuttingDown:
		syncx.Sleep(ctx, courtesy)
	case <-lock.Revoked():
	case <-ctx.Done():
	}
}
