package keyspace

import (
	"strings"
	"testing"
)

// The ranges that start alarms are told from those of summaries and exports.
func TestIsAlarmScan(t *testing.T) {
	s := SpaceOf("kind")
	end := func(prefix string) string { return strings.TrimSuffix(prefix, "/") + "0" }
	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{s.Wake(Wake{3, 1, "a/b"}), s.Wake(Wake{3, 9, ""}), true},
		{s.Marker(3, ""), end(s.Marker(3, "")), true},
		{s.Wake(Wake{3, 1, ""}), end(s.Index()), false},
		{s.Markers(), end(s.Markers()), false},
		{s.Marker(3, "a"), "", false},
		{s.Outbox(3), end(s.Outbox(3)), false},
		{"", "", false},
	} {
		if got := IsAlarmScan(c.from, c.to); got != c.want {
			t.Errorf("%q to %q: got %v, want %v", c.from, c.to, got, c.want)
		}
	}
}
