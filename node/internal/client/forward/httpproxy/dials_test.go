package httpproxy

import (
	"testing"
	"time"
)

// A dial that has reported its start counts until its end, and a silent one only until the timeout.
func TestDialLimit_OldAbandonedDials(t *testing.T) {
	for _, reported := range []bool{false, true} {
		var l dialLimit
		for range maxDials {
			l.abandoned = append(l.abandoned, &dial{limit: &l, began: time.Now().Add(-5 * time.Second), reported: reported})
		}
		first := l.abandoned[0]
		before := l.admit(time.Second, true)
		first.end()
		if before == reported || !l.admit(time.Second, false) {
			t.Errorf("reported %v: got %v before the end of a dial, want %v and then true", reported, before, !reported)
		}
	}
}
