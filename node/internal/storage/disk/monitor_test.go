package disk

import (
	"testing"
	"time"
)

// A process that was paused during a write does not report a stall unless the write keeps hanging.
// A detected stall outlasts a pause.
func TestStallDetector(t *testing.T) {
	const limit = 5 * time.Second
	type look struct {
		at, took int // in tenths of a second
		want     bool
	}
	for name, looks := range map[string][]look{
		"Stopped":         {{0, 0, false}, {5, 0, false}, {65, 60, false}, {70, 0, false}, {75, 5, false}},
		"StoppedAndHangs": {{0, 0, false}, {5, 0, false}, {65, 60, false}, {70, 65, false}, {90, 85, false}, {110, 105, false}, {120, 115, true}, {125, 0, false}},
		"Hangs":           {{0, 0, false}, {5, 5, false}, {25, 25, false}, {45, 45, false}, {55, 55, true}, {155, 155, true}, {160, 160, true}, {165, 0, false}},
	} {
		t.Run(name, func(t *testing.T) {
			began := time.Now()
			w := &stallDetector{limit: limit, lastCheck: began}
			for _, l := range looks {
				at, took := time.Duration(l.at)*time.Second/10, time.Duration(l.took)*time.Second/10
				if got := w.check(began.Add(at), took); got != l.want {
					t.Errorf("at %v, with a write under way for %v: got %v, want %v", at, took, got, l.want)
				}
			}
		})
	}
}
