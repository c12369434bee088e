package cron_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A function that ignores each customer's error returns nil after an interruption. That completes
// nothing, so later attempts bill the remaining customers.
func TestRun_NilAfterTheContextHasEnded(t *testing.T) {
	const customers = 10
	for name, c := range map[string]struct {
		timeout   time.Duration
		interrupt func(f *fleet, i int)
		wantErr   error
	}{
		"Shutdown": {interrupt: func(f *fleet, i int) { f.Shutdown(i) }, wantErr: node.ErrHandedOver},
		"Outage": {interrupt: func(f *fleet, _ int) {
			f.Partition([]int{0}, []int{1}, []int{2})
			time.Sleep(8 * time.Second)
			f.Heal()
		}, wantErr: node.ErrLost},
		"Timeout": {timeout: 6500 * time.Millisecond, interrupt: func(*fleet, int) {}, wantErr: context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, nightly, func(t *testing.T, f *fleet) {
				var billed atomic.Int32
				began := make(chan int, customers)
				f.options.Timeout = c.timeout
				f.options.Start = firstNight.Add(-day - time.Hour)
				f.work = func(ctx context.Context, i int, _ cron.Job) error {
					began <- i
					for range customers - billed.Load() {
						if syncx.Sleep(ctx, time.Second) {
							billed.Add(1)
						}
					}
					return nil
				}
				f.start(0, 1, 2)
				c.interrupt(f, <-began)
				f.awaitCompleted(1)
				if got := billed.Load(); got != customers {
					t.Fatalf("the run is complete with %d customers billed, want %d", got, customers)
				}
				_, _, errs := f.log()
				wantError(t, "the first attempt", errs[0], c.wantErr)
			})
		})
	}
}

// A function that returns nil as soon as its hold tells it to stop has completed nothing.
func TestRun_NilAfterTheHoldHasEnded(t *testing.T) {
	shutdown := func(f *fleet, i int) { f.Shutdown(i) }
	outage := func(f *fleet, _ int) {
		f.Partition([]int{0}, []int{1}, []int{2})
		time.Sleep(8 * time.Second)
		f.Heal()
	}
	for name, c := range map[string]struct {
		wait      func(node.Hold)
		interrupt func(f *fleet, i int)
		wantErr   error
	}{
		"Done":    {func(h node.Hold) { <-h.Done() }, shutdown, node.ErrHandedOver},
		"Context": {func(h node.Hold) { <-h.Context(context.Background()).Done() }, shutdown, node.ErrHandedOver},
		"Check": {func(h node.Hold) {
			for h.Check() == nil {
				time.Sleep(time.Millisecond)
			}
		}, outage, node.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, nightly, func(t *testing.T, f *fleet) {
				began := make(chan int)
				f.options.Start = firstNight.Add(-day - time.Hour)
				f.work = func(_ context.Context, i int, job cron.Job) error {
					if job.Attempt == 1 {
						began <- i
						c.wait(job.Hold)
					}
					return nil
				}
				f.start(0, 1, 2)
				c.interrupt(f, <-began)
				f.awaitCompleted(1)
				_, _, errs := f.log()
				wantError(t, "the first attempt", errs[0], c.wantErr)
			})
		})
	}
}

// The checks of nodetest.Cluster.Track are not the function's own, so a function that outlasts its hold completes.
func TestRun_TrackedHoldCompletes(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		f.options.Start = firstNight.Add(-day - time.Hour)
		f.work = func(_ context.Context, _ int, job cron.Job) error {
			f.Track("run", job.Hold)
			f.Partition([]int{0}, []int{1}, []int{2})
			time.Sleep(8 * time.Second)
			f.Heal()
			return nil
		}
		f.start(0)
		f.awaitCompleted(1)
		f.wantBegun(1)
	})
}

// A function that has never used its context cannot have been interrupted, so it completes.
func TestRun_UnusedContextCompletes(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		f.options.Timeout = time.Second
		f.options.Start = firstNight.Add(-day - time.Hour)
		f.work = func(ctx context.Context, _ int, job cron.Job) error {
			time.Sleep(3 * time.Second)
			_, err := job.Shard().Put(context.WithoutCancel(ctx), "billed", nil, nil)
			return err
		}
		f.start(0)
		job := f.awaitCompleted(1)[0]
		f.wantBegun(1)
		time.Sleep(time.Second)
		_, err := job.Shard().Put(t.Context(), "billed", nil, nil)
		wantError(t, "a write after the attempt", err, node.ErrFenced)
		if got := (cron.Job{}).Shard(); got != nil {
			t.Errorf("the shard of a zero Job: got %v, want nil", got)
		}
	})
}
