package work

import (
	"fmt"
	"testing"
)

// Among 200 peers without keys, each probe asks only a few. Successive probes still find a single witness, and
// ask that witness first from then on.
func TestSearch_LargePool(t *testing.T) {
	var peers []string
	for i := range 200 {
		peers = append(peers, fmt.Sprint(i))
	}
	working := "199"
	ask := func(batch []string, _ func(survey) bool) (found survey) {
		if len(batch) > 24 {
			t.Fatalf("a probe asks %d peers, want at most 24", len(batch))
		}
		for _, id := range batch {
			var reports []report
			if id == working {
				reports = []report{{Lasting: 1}}
			}
			found.add(id, reports, nil)
		}
		return found
	}
	var s search
	var exhausted bool
	for probe := 1; probe <= 12; probe++ {
		s, exhausted = s.step(peers, ask)
		if exhausted || probe >= 9 && s.witness != working {
			t.Fatalf("probe %d: got the witness %q and exhausted %v, want %q from the ninth probe on", probe, s.witness, exhausted, working)
		}
	}
	working = ""
	for probe := 1; probe <= 9; probe++ {
		s, exhausted = s.step(peers, ask)
		if exhausted != (probe == 9) {
			t.Fatalf("probe %d without a witness: got exhausted %v, want that at the ninth probe", probe, exhausted)
		}
	}
}
