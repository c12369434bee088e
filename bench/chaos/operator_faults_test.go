//go:build integration

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/node"
)

const (
	// maintenanceTimeout outlasts a round of faults, so a command that meets a fault continues after it.
	maintenanceTimeout = 20 * time.Second
	// completionTimeout limits maintenance that must succeed. Moves may first have to recover from the faults.
	completionTimeout = 3 * time.Minute
)

// deck returns the faults and the maintenance of a run. A run draws only three or four cards, so
// maintenance is in the deck twice, which lets about half of the runs have some.
func (op operator) deck() []schedule.Fault {
	faults := append(op.faults(), op.slowDisk(), op.deepPause())
	maintenance := []schedule.Fault{op.rollout(), op.setReplicas()}
	if op.losesDisks {
		faults = append(faults, op.flipBit())
	} else {
		faults = slices.DeleteFunc(faults, func(f schedule.Fault) bool { return f.Name == "wipe" })
		maintenance = append(maintenance, op.drain())
	}
	return slices.Concat(faults, maintenance, maintenance)
}

func (op operator) slowDisk() schedule.Fault {
	return fault("slow-disk", func(t schedule.Target) {
		op.c.Disk(t.Node).Slow(pick(t.Rand, 10*time.Millisecond, 100*time.Millisecond, 500*time.Millisecond))
	}, func(i int) { op.c.Disk(i).Slow(0) })
}

// deepPause lets a paused process work for a moment before its timers end its holds.
func (op operator) deepPause() schedule.Fault {
	var began time.Time
	return breaksClock(fault("deep-pause", func(t schedule.Target) {
		began = time.Now()
		op.c.Pause(t.Node)
		op.c.Freeze(t.Node)
	}, func(i int) {
		op.c.StepClock(i, time.Since(began))
		op.c.Resume(i)
		time.Sleep(50 * time.Millisecond)
		op.c.Thaw(i)
	}))
}

// rollout restarts the nodes in turn. It runs alone, so that only Shutdown can end a request's lock.
func (op operator) rollout() schedule.Fault {
	return schedule.Fault{Name: "rollout", Alone: true, Inject: func(t schedule.Target) (string, error) {
		for _, i := range t.All() {
			op.shutDownDuringRequest(i, time.Duration(t.Rand.Int64N(int64(2*time.Second))))
			if err := op.Start(i); err != nil {
				return "", err
			}
			op.c.AwaitReady()
		}
		return fmt.Sprint("and then ", t.Others), nil
	}}
}

// shutDownDuringRequest checks that Shutdown waits for a request that holds a lock.
func (op operator) shutDownDuringRequest(i int, work time.Duration) {
	ctx, cancel := context.WithTimeout(op.t.Context(), maintenanceTimeout)
	defer cancel()
	lock, err := op.c.Node(i).ShardAt(1).Lock(ctx, "request", nil)
	op.must(err)
	op.Shutdown(i)
	time.Sleep(work)
	if err := lock.Check(); err != nil {
		violate(op.t, "locks outlast requests", "the lock of node %d ended within %v of its shutdown: %v", i, work, err)
	}
	_ = lock.Unlock(ctx) // After an error, Shutdown releases the lock.
}

// setReplicas is never undone, so later faults can strike while replicas move.
func (op operator) setReplicas() schedule.Fault {
	return schedule.Fault{Name: "set-replicas", Inject: func(t schedule.Target) (string, error) {
		replicas := op.pickReplicas(t.Rand)
		if n := op.c.Node(t.Node); n != nil {
			op.command(func(ctx context.Context) error { return n.SetReplicas(ctx, replicas) })
		}
		return fmt.Sprint("to ", replicas), nil
	}}
}

// drain ends with its round, whether or not the node is empty by then.
func (op operator) drain() schedule.Fault {
	return fault("drain", func(t schedule.Target) {
		if n := op.c.Node(t.Node); n != nil {
			op.command(n.Drain)
		}
	}, func(i int) {
		if n := op.c.Node(i); n != nil {
			op.command(n.Undrain)
		}
	})
}

// completeDrain empties a node.
func (op operator) completeDrain() schedule.Fault {
	return schedule.Fault{Name: "complete-drain", Inject: func(t schedule.Target) (string, error) {
		ctx, cancel := context.WithTimeout(op.t.Context(), completionTimeout)
		defer cancel()
		n := op.c.Node(t.Node)
		if len(t.Others) < 3 { // The other nodes could not take three replicas.
			if err := n.SetReplicas(ctx, 1); err != nil {
				return "", err
			}
		}
		return "", n.Drain(ctx)
	}}
}

// completeResize changes the number of replicas, and waits until all shards have that number.
func (op operator) completeResize() schedule.Fault {
	return schedule.Fault{Name: "complete-resize", Inject: func(t schedule.Target) (string, error) {
		ctx, cancel := context.WithTimeout(op.t.Context(), completionTimeout)
		defer cancel()
		n := op.c.Node(t.Node)
		want := 1
		if len(n.Status().Shards[1].Replicas) == 1 {
			want = 3
		}
		if err := n.SetReplicas(ctx, want); err != nil {
			return "", err
		}
		for slices.ContainsFunc(n.Status().Shards[1:], func(s node.ShardStatus) bool { return len(s.Replicas) != want }) {
			if ctx.Err() != nil {
				return "", fmt.Errorf("got the shards %+v, want %d replicas each", n.Status().Shards, want)
			}
			time.Sleep(100 * time.Millisecond)
		}
		return fmt.Sprint("to ", want), nil
	}}
}

// command runs an operator's command in the background. Any outcome is allowed during faults.
func (op operator) command(run func(context.Context) error) {
	op.commands.Go(func() { // stops with the timeout
		ctx, cancel := context.WithTimeout(op.t.Context(), maintenanceTimeout)
		defer cancel()
		_ = run(ctx)
	})
}
