//go:build integration

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/oarlock"
	"github.com/oarlock/oarlock/bench/internal/overload"
)

// A selected case prints its row and draws its line. A pattern without a match names the loads.
func TestRun_Overload(t *testing.T) {
	p, dir := harness.Program{Overload: overload.Program(oarlock.System())}, t.TempDir()
	var out bytes.Buffer
	err := p.Run(t.Context(), []string{"-overload", "-check", "-run", "update 2x", "-dir", dir, "-results", dir}, &out)
	if err != nil || !regexp.MustCompile(`(?m)^update +oarlock +[0-9]+ +2x`).Match(out.Bytes()) {
		t.Fatalf("got the error %v and the output:\n%s", err, &out)
	}
	if chart, err := os.ReadFile(filepath.Join(dir, "overload.svg")); err != nil || !bytes.Contains(chart, []byte("<circle")) {
		t.Errorf("got the chart %q and the error %v, want a point", chart, err)
	}
	err = p.Run(t.Context(), []string{"-overload", "-run", "nothing", "-dir", dir}, &out)
	if err == nil || !strings.Contains(err.Error(), "hot-lock") {
		t.Errorf("got %v, want an error that names the loads", err)
	}
}
