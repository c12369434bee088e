// Package strain imposes the conditions of a loaded machine on real processes: a busy scheduler, a
// CPU limit and slow syncs. Only Compute works on systems other than Linux.
package strain

import (
	"context"
	"crypto/sha256"
	"sync"
	"sync/atomic"
	"time"
)

// Compute is one step of real computation, which takes well under a millisecond.
func Compute() {
	var sum [sha256.Size]byte
	for range 500 {
		sum = sha256.Sum256(sum[:])
	}
}

// Busy repeats step, such as Compute or Poll, in n goroutines until ctx ends.
func Busy(ctx context.Context, n int, step func()) {
	var running sync.WaitGroup
	for range n {
		running.Go(func() { // Stops with ctx.
			for ctx.Err() == nil {
				step()
			}
		})
	}
	running.Wait()
}

// A Disk delays each fsync and fdatasync of the processes that it starts, whatever program they run.
// Concurrent syncs wait at the same time, as on a network volume. The zero value adds no delay.
type Disk struct{ delay atomic.Int64 }

// SetDelay sets the delay of the syncs that begin from now on.
func (d *Disk) SetDelay(delay time.Duration) { d.delay.Store(int64(delay)) }
