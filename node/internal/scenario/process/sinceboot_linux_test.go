package process_test

import (
	"time"

	"golang.org/x/sys/unix"
)

// sinceBoot is the machine's own clock, which all processes read alike. Each node's clock begins where it found that one when it started, which may be milliseconds off on a busy machine.
func sinceBoot() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(err) // it takes no resource
	}
	return time.Duration(t.Nano())
}
