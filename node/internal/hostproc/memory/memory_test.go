package memory

import (
	"runtime/debug"
	"testing"
)

// Caches and garbage are released once after a load, and never during one or against the program's GOGC.
func TestReleaser_Tick(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	for percent, want := range map[int]bool{100: true, 400: false, -1: false} {
		debug.SetGCPercent(percent)
		var r Releaser
		var total uint64
		before, drops := read("/gc/cycles/forced:gc-cycles"), 0
		for i, work := range []uint64{0, 0, 0, loadWork, 0, loadWork, 0, 0, 0, 0} {
			total += work
			r.Tick(total, func() { drops++ })
			if drops != i/7 || r.trimmedAt == 0 && total > 0 {
				t.Fatalf("tick %d: got %d drops and a trim at %d, want %d and a trim after work", i, drops, r.trimmedAt, i/7)
			}
		}
		if got := read("/gc/cycles/forced:gc-cycles") > before; got != want {
			t.Errorf("GOGC=%d: got a collection: %v, want %v", percent, got, want)
		}
	}
}
