//go:build integration

package locks_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	defaultDrainTimeout = 10 * time.Second
	// promptStop is enough for a shutdown that waits for no holder.
	promptStop = 2 * time.Second
)

// shutDownWithin shuts node i down with a timeout, and returns how long that took.
func shutDownWithin(t *testing.T, c *nodetest.Cluster, i int, timeout time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	harness.WantErr(t, "shut down", c.Node(i).Shutdown(harness.Within(t, timeout)), nil)
	took := time.Since(began)
	c.Close(i)
	return took
}

// forEachGrant runs test with each kind of grant that no callback holds.
func forEachGrant(t *testing.T, test func(*testing.T, *nodetest.Cluster, harness.HoldKind)) {
	for _, kind := range harness.HoldKinds() {
		if kind.Fenced && !kind.Once {
			t.Run(kind.Name, func(t *testing.T) {
				harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) { test(t, c, kind) })
			})
		}
	}
}

func mustAcquire(t *testing.T, kind harness.HoldKind, s *node.Shard) harness.Held {
	t.Helper()
	held, err := kind.Acquire(t.Context(), s, "report")
	if err != nil {
		t.Fatal(err)
	}
	return held
}

// A request that holds a grant can write, take another lock and release, and Shutdown waits just that long.
func TestShutdown_WaitsForGrantInUse(t *testing.T) {
	const work = 3 * time.Second
	forEachGrant(t, func(t *testing.T, c *nodetest.Cluster, kind harness.HoldKind) {
		s := c.Node(0).ShardAt(1)
		held := mustAcquire(t, kind, s)
		var request sync.WaitGroup
		defer request.Wait()
		request.Go(func() { // Stops after the work.
			time.Sleep(work)
			harness.WantErr(t, "check during the work", held.Check(), nil)
			_, err := s.Guarded(held.Hold).Put(t.Context(), "report", nil, nil)
			harness.WantErr(t, "write", err, nil)
			inner, err := s.Lock(t.Context(), "inner", nil)
			harness.WantErr(t, "another lock", errors.Join(err, inner.Unlock(t.Context())), nil)
			harness.WantErr(t, "release", held.Release(t.Context()), nil)
		})
		if took := shutDownWithin(t, c, 0, 5*time.Second); took < work {
			t.Errorf("the grant was given away after %v, during a work of %v", took, work)
		}
	})
}

// Shutdown does not wait for a grant that is held for the life of the process.
func TestShutdown_OldGrantMovesAtOnce(t *testing.T) {
	forEachGrant(t, func(t *testing.T, c *nodetest.Cluster, kind harness.HoldKind) {
		mustAcquire(t, kind, c.Node(0).ShardAt(1))
		time.Sleep(defaultDrainTimeout)
		began := time.Now()
		shutDownWithin(t, c, 0, 25*time.Second)
		mustAcquire(t, kind, c.Node(1).ShardAt(1))
		if waited := time.Since(began); waited > promptStop {
			t.Errorf("the successor waited for %v, want at most %v", waited, promptStop)
		}
	})
}

// A holder that works until its context ends is told to stop.
func TestShutdown_TellsHolderToStop(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		lock := harness.MustLock(t, c.Node(0).ShardAt(1), "import")
		var holder sync.WaitGroup
		defer holder.Wait()
		holder.Go(func() { // Stops with the lock.
			ctx := lock.Context(t.Context())
			<-ctx.Done()
			harness.WantErr(t, "cause", context.Cause(ctx), node.ErrHandedOver)
			harness.WantErr(t, "unlock", lock.Unlock(t.Context()), nil)
		})
		if took := c.Shutdown(0); took > promptStop {
			t.Errorf("the shutdown took %v, want at most %v", took, promptStop)
		}
	})
}

// A lock that is never released delays Shutdown until the lock is DrainTimeout old, or the time is almost up.
// The lock and the node's ephemeral records are then released.
func TestShutdown_LeakedLock(t *testing.T) {
	const age = 4 * time.Second
	for name, tt := range map[string]struct{ timeout, wantWait time.Duration }{
		"LongTimeout":  {timeout: time.Minute, wantWait: defaultDrainTimeout - age},
		"ShortTimeout": {timeout: 3 * time.Second, wantWait: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				s, other := c.Node(0).ShardAt(1), c.Node(1).ShardAt(1)
				_, err := s.Put(t.Context(), "here", nil, &node.PutOptions{Ephemeral: true})
				harness.WantErr(t, "put", err, nil)
				harness.MustLock(t, s, "forgotten")
				time.Sleep(age)
				if took := shutDownWithin(t, c, 0, tt.timeout); took < tt.wantWait || took > tt.wantWait+promptStop {
					t.Errorf("the shutdown took %v, want a wait of %v", took, tt.wantWait)
				}
				_, err = other.Get(t.Context(), "here")
				harness.WantErr(t, "the ephemeral record", err, node.ErrNotFound)
				_, err = other.TryLock(t.Context(), "forgotten", nil)
				harness.WantErr(t, "the lock", err, nil)
			})
		})
	}
}

// Requests keep taking a lock in turn. None loses the lock during its work, and the queue does not hold
// Shutdown up.
func TestShutdown_QueueOfRequests(t *testing.T) {
	const work = time.Second
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		var requests sync.WaitGroup
		defer requests.Wait()
		for range 20 {
			requests.Go(func() { // Stops with the node.
				lock, err := s.Lock(t.Context(), "report", nil)
				if err != nil {
					harness.WantErr(t, "lock", err, node.ErrClosed)
					return
				}
				time.Sleep(work)
				harness.WantErr(t, "unlock", lock.Unlock(t.Context()), nil)
			})
		}
		time.Sleep(work / 2)
		if took := c.Shutdown(0); took > 2*work+promptStop {
			t.Errorf("the shutdown took %v, want a wait for two holders at most", took)
		}
	})
}

// Shutdown waits for a job, and does not interrupt the job's last unit of work under a lock.
func TestShutdown_SparesLockOfJob(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		var job sync.WaitGroup
		defer job.Wait()
		job.Go(func() { // Stops after the unit.
			_, err := s.RunOnce(t.Context(), "billing", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) {
				unit := context.WithoutCancel(ctx)
				lock, err := s.Lock(unit, "account", nil)
				if err != nil {
					return nil, err
				}
				time.Sleep(3 * time.Second)
				interrupted := context.Cause(lock.Context(unit))
				return nil, errors.Join(interrupted, lock.Unlock(unit))
			})
			harness.WantErr(t, "the job", err, nil)
		})
		time.Sleep(time.Second)
		c.Shutdown(0)
	})
}

// The function of a barrier runs under a lock that has a name of the library.
func TestShutdown_WaitsForBarrier(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		var holder sync.WaitGroup
		defer holder.Wait()
		holder.Go(func() { // Stops after the work.
			_ = barrier.Hold(t.Context(), n, "migration", func(context.Context, node.Token) error {
				time.Sleep(3 * time.Second)
				return nil
			})
		})
		time.Sleep(time.Second)
		c.Shutdown(0)
		harness.WantErr(t, "wait", barrier.Wait(t.Context(), c.Node(1), "migration"), nil)
	})
}

// If all nodes stop together, the idle nodes keep the quorum until the holder has finished.
func TestShutdown_AllNodesWaitForHolder(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		lock := harness.MustLock(t, s, "report")
		var request sync.WaitGroup
		defer request.Wait()
		request.Go(func() { // Stops after the work.
			time.Sleep(8 * time.Second)
			_, err := s.Guarded(lock).Put(t.Context(), "report", nil, nil)
			harness.WantErr(t, "write and unlock", errors.Join(err, lock.Unlock(t.Context())), nil)
		})
		harness.Concurrently(3, func(i int) { c.Shutdown(i) })
	})
}
