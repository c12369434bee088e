package membership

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
