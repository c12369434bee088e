package pool

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
)

// Each call of the callback has its own context, so work that a failed call has started does not
// continue beside the retry. No retry begins once the lock is gone, even if its context has yet to end.
func TestPool_Own_Retry(t *testing.T) {
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		calls := make(chan context.Context, 2)
		j := f.work(0, 1, nil, func(ctx context.Context, _ *Partition) error {
			calls <- ctx
			if len(calls) == 1 {
				return errors.New("not yet")
			}
			<-ctx.Done()
			return nil
		})
		time.Sleep(2 * time.Second)
		if failed, retry := (<-calls).Err(), (<-calls).Err(); failed == nil || retry != nil {
			t.Errorf("got %v for the failed call's context and %v for the retry's, want only the first to have ended", failed, retry)
		}

		part, _ := j.Held("any")
		j.cancel()
		j.wait()
		newWorker(j.Pool).call(t.Context(), &task{fn: func(context.Context, *Partition) error {
			t.Error("the callback ran for a partition that is no longer held")
			return nil
		}}, part)
	})
}

// A closed pool no longer sees changes, so its worker gives up the planner without waiting for its
// callbacks. Otherwise a single hanging callback would freeze the plan for all workers.
func TestPool_Close_ResignsPlanner(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		planner := f.work(0, 4, nil, func(ctx context.Context, part *Partition) error {
			<-ctx.Done()
			if errors.Is(context.Cause(ctx), node.ErrClosed) {
				<-t.Context().Done()
			}
			return nil
		})
		f.awaitCounts(4, 4)
		f.work(1, 4, nil, nil)
		f.awaitCounts(4, 2, 2)
		planner.Close()
		f.awaitCounts(4, 4)
	})
}

// A backup reads the shards one by one, so a restored floor can be newer than the restored
// definition. The workers then complete the doubling, because no lock below the floor can be used.
func TestPool_Own_FloorAboveDefinition(t *testing.T) {
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		p := f.open(0, 2)
		other := f.Node(0).ShardAt(3 - p.home.ID())
		if _, err := other.Put(t.Context(), p.keys.key(floorKey), []byte("4"), nil); err != nil {
			t.Fatal(err)
		}
		f.work(0, 2, nil, nil)
		f.awaitCounts(4, 4)
		f.wantIdle()
	})
}

// A registered worker whose watch lags still wants its former partitions. It must not take them from
// their holders.
func TestPool_Own_StalePlanRevokesNothing(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		lagging := f.work(0, 4, nil, nil)
		f.awaitCounts(4, 4)
		stale := lagging.view.Load().clone()
		f.work(1, 4, nil, nil)
		f.awaitCounts(4, 2, 2)
		f.takeStarts()
		lagging.publish(stale)
		time.Sleep(5 * revokeAfter)
		if starts := f.takeStarts(); starts != 0 {
			t.Errorf("partitions changed hands %d times, want 0", starts)
		}
	})
}
