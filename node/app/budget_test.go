package app

import (
	"io"
	"strings"
	"testing"
	"time"
)

func TestBudget(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		args                   string
		wantTotal, wantReserve time.Duration
		wantShort              bool
	}{
		{"", 25 * s, 3 * s, false},
		{"--ephemeral", 28 * s, 6 * s, false},
		{"--ephemeral --shutdown-timeout 2m", 120 * s, 52 * s, false},
		{"--shutdown-delay 12s", 28 * s, 3 * s, true},
		{"--drain-timeout 1s", 25 * s, 3 * s, false},
		{"--drain-timeout 40s", 70 * s, 3 * s, false},
		{"--drain-timeout 40s --shutdown-timeout 45s", 45 * s, 3 * s, true},
		{"--shutdown-timeout 4s", 4 * s, s, true},
	} {
		f := newFlags()
		if err := f.parse(strings.Fields(c.args), nil, io.Discard); err != nil {
			t.Fatal(err)
		}
		b, err := f.budget(f.Config)
		if err != nil {
			t.Fatal(err)
		}
		if short := b.total < b.needed(); b.total != c.wantTotal || b.reserve() != c.wantReserve || short != c.wantShort {
			t.Errorf("%q: got %v, %v, %v, want %v, %v, %v", c.args, b.total, b.reserve(), short, c.wantTotal, c.wantReserve, c.wantShort)
		}
	}
}
