//go:build unix

package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// The audit finds a date that was completed twice or never, ran again after its completion or has
// no bill. It also finds a long gap.
func TestAudit(t *testing.T) {
	bills, d := t.TempDir(), dateOf(0)
	if err := os.WriteFile(filepath.Join(bills, billName(d, 7)), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	latest := map[string]node.Token{d: 7}
	for name, c := range map[string]struct {
		a    audit
		want error
	}{
		"Once":          {audit{recorded: 1, latest: latest, tokens: map[string][]node.Token{d: {7}}}, nil},
		"OnceInSilence": {audit{recorded: 1, latest: latest}, nil},
		"Twice":         {audit{recorded: 1, latest: latest, tokens: map[string][]node.Token{d: {7, 7}}}, errNotOnce},
		"RecordedTwice": {audit{recorded: 2, latest: latest}, errNotOnce},
		"RanAgain":      {audit{recorded: 1, latest: latest, tokens: map[string][]node.Token{d: {6}}}, errNotOnce},
		"Never":         {audit{latest: latest}, errNotOnce},
		"NeverBegun":    {audit{recorded: 1}, errNotOnce},
		"NoBill":        {audit{recorded: 1, latest: map[string]node.Token{d: 8}}, errNotOnce},
		"Gap":           {audit{recorded: 1, latest: latest, gap: maxGap + 1}, errNotOnce},
	} {
		c.a.dates = 1
		if err := c.a.verdict(io.Discard, bills); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
