// Package memory returns the free memory of the process to the system.
//
// Pebble allocates with malloc from many threads. glibc gives the threads separate arenas, and keeps
// the free memory of each. The number of arenas can be limited only before the process starts.
package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Work is counted in log entries applied, blocks read, and units of allocUnit bytes allocated.
const (
	// Interval is the time between two calls of Releaser.Tick.
	Interval = time.Second

	allocUnit = 64 << 10
	idleWork  = 20  // the most work in an interval of an idle process
	idleTicks = 2   // end a load
	loadWork  = 500 // the least work that leaves memory worth releasing

	// restFactor is the pause after a release, as a multiple of its duration. The heaps belong to the
	// whole program, and a large one takes long.
	restFactor = 40
	// smallHeap is the largest live Go heap of which a node's garbage is a noticeable part.
	smallHeap = 128 << 20
)

// A Releaser decides when to release memory. The zero value is ready. It is not safe for concurrent use.
type Releaser struct {
	total, store uint64 // all work, and the store's work, at the last tick
	trimmedAt    uint64 // the store's work at the last trim
	load         uint64 // the store's work in the busy intervals since the last collection
	idle         int

	nextTrim, nextCollection time.Time
}

// Tick takes the store's work so far, and trims the C heap while that grows. Once the whole process is
// idle after a load on the store, Tick also calls dropCaches, and releases the garbage of the Go heap.
// It does not collect a large heap, or in a program that has raised GOGC or turned it off.
func (r *Releaser) Tick(storeWork uint64, dropCaches func()) {
	total := storeWork + read("/gc/heap/allocs:bytes")/allocUnit
	r.idle++
	if total-r.total > idleWork {
		r.idle, r.load = 0, r.load+storeWork-r.store
	}
	r.total, r.store = total, storeWork
	switch {
	case r.idle >= idleTicks && r.load >= loadWork:
		paced(&r.nextCollection, func() {
			dropCaches()
			if read("/gc/heap/live:bytes") <= smallHeap && read("/gc/gogc:percent") <= 100 {
				runtime.GC() // The contents of pools survive one collection.
				debug.FreeOSMemory()
			}
			trim()
			r.load = 0
		})
	case storeWork-r.trimmedAt >= loadWork:
		paced(&r.nextTrim, func() {
			trim()
			r.trimmedAt = storeWork
		})
	}
}

// paced calls release, unless it is too early.
func paced(next *time.Time, release func()) {
	if began := time.Now(); !began.Before(*next) {
		release()
		*next = began.Add(restFactor * time.Since(began))
	}
}

func read(metric string) uint64 {
	s := []metrics.Sample{{Name: metric}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}
