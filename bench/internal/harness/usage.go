package harness

import (
	"errors"
	"time"
)

// Usage returns a process's CPU time and memory, measured as in the idle workload.
func Usage(pid int) (cpu time.Duration, memory int64, err error) {
	cpu, cpuErr := cpuOf(pid)
	memory, err = memoryOf(pid)
	return cpu, memory, errors.Join(cpuErr, err)
}
