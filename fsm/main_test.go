package fsm

import (
	"os"
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	if os.Getenv("GOGC") == "" { // The tests allocate much and retain little.
		debug.SetGCPercent(400)
		debug.SetMemoryLimit(3 << 30)
	}
	m.Run()
}

// nightly returns n, or many in the nightly run.
func nightly[T int | uint64](n, many T) T {
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		return many
	}
	return n
}
