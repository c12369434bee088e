package replica

import (
	"testing"

	sm "github.com/lni/dragonboat/v4/statemachine"
)

// An update is split after the first entry with a marker that is still expected.
func TestMarkers_Next(t *testing.T) {
	entries := []sm.Entry{{Cmd: []byte("x")}, {Cmd: []byte("<a> <b>")}, {Cmd: []byte("<a>")}, {}}
	var m Markers
	_, cancelA := m.Expect("<a>")
	_, cancelB := m.Expect("<b>")
	if n, markers := m.next(entries); n != 2 || len(markers) != 2 {
		t.Errorf("got %d entries and %q, want 2 and both markers", n, markers)
	}
	cancelA()
	cancelB()
	if n, markers := m.next(entries); n != len(entries) || markers != nil {
		t.Errorf("after cancel: got %d entries and %q, want all and no marker", n, markers)
	}
}
