package main

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// overload starves all processes for 30 s, with eight computing threads for each core.
func (r *run) overload(ctx context.Context) error {
	stopped, threads := sum(r.workers, stops), 8*runtime.NumCPU()
	starving, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	procs := runtime.GOMAXPROCS(threads + 1)
	var spinning sync.WaitGroup
	for range threads {
		spinning.Go(func() { // Stops at the timeout.
			for starving.Err() == nil {
			}
		})
	}
	spinning.Wait()
	runtime.GOMAXPROCS(procs)
	ended := time.Now()
	if err := r.settle(ctx); err != nil {
		return err
	}
	r.figure("overload", "%d partitions stopped, and the pool has settled %.1f s after the overload", sum(r.workers, stops)-stopped, time.Since(ended).Seconds())
	return nil
}
