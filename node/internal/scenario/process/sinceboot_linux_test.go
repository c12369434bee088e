//go:build integration

package process_test

import (
	"time"

	"golang.org/x/sys/unix"
)

// sinceBoot reads the machine's boot clock, which is the same in all processes. A node's own clock
// starts from that clock, but may be milliseconds off on a busy machine.
func sinceBoot() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(err) // it takes no resource
	}
	return time.Duration(t.Nano())
}
