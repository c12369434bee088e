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

// The audit finds a date that was completed twice, never, under another token than the record's, or without its bill, and a long gap.
func TestAudit(t *testing.T) {
	bills := t.TempDir()
	if err := os.WriteFile(filepath.Join(bills, "bill"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d := dateOf(0)
	done := map[string]record{d: {Date: d, Done: true, Token: 7, File: "bill"}}
	for name, c := range map[string]struct {
		a    audit
		want error
	}{
		"Once":          {audit{records: done, tokens: map[string][]node.Token{d: {7}}}, nil},
		"OnceInSilence": {audit{records: done}, nil},
		"Twice":         {audit{records: done, tokens: map[string][]node.Token{d: {7, 7}}}, errNotOnce},
		"Other":         {audit{records: done, tokens: map[string][]node.Token{d: {8}}}, errNotOnce},
		"Never":         {audit{records: map[string]record{d: {Date: d}}}, errNotOnce},
		"Unknown":       {audit{}, errNotOnce},
		"NoBill":        {audit{records: map[string]record{d: {Date: d, Done: true, Token: 7, File: "x"}}}, errNotOnce},
		"Gap":           {audit{records: done, gap: maxGap + 1}, errNotOnce},
	} {
		c.a.dates = 1
		if err := c.a.verdict(io.Discard, bills); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
