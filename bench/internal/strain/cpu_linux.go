package strain

import (
	"context"
	"math/rand/v2"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Poll occupies one of Go's processors for 5 ms without using a core. The scheduler is not told
// about a raw system call, so it treats the goroutine like one that computes.
func Poll() {
	timeout := unix.NsecToTimespec(int64(5 * time.Millisecond))
	_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, 0, 0, uintptr(unsafe.Pointer(&timeout)), 0, 0, 0) // Preemption interrupts it.
}

// Throttle stops a process for 75 ms in every 100, until ctx ends or the process exits. A limit of
// half a core does the same to a container with two busy threads.
func Throttle(ctx context.Context, signal func(os.Signal) error) {
	const period, stopped = 100 * time.Millisecond, 75 * time.Millisecond
	time.Sleep(rand.N(period)) // The periods of different machines are not aligned.
	for tick := time.Tick(period); ctx.Err() == nil && signal(unix.SIGSTOP) == nil; <-tick {
		time.Sleep(stopped)
		_ = signal(unix.SIGCONT) // If the process has exited, the next signal fails too.
	}
}
