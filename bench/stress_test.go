//go:build integration

package main

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/stress"
)

func runStress(t *testing.T, pattern string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	var out bytes.Buffer
	err := harness.Program{Stress: stress.Program()}.Run(t.Context(), []string{"-stress", "-check", "-run", pattern, "-dir", dir}, &out)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left on the disk: %v, error %v", left, err)
	}
	return out.String(), err
}

// Every stress scenario works with real processes and prints its four figures.
func TestMixed_Stress(t *testing.T) {
	if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1")
	}
	out, err := runStress(t, "")
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, name := range stress.Names() {
		if !regexp.MustCompile(`(?m)^` + name + ` +[0-9.]+ \S+/s +[0-9]+ ms +[0-9]+ +[0-9]+ +[1-9][0-9]* MiB`).MatchString(out) {
			t.Errorf("no row for %s in:\n%s", name, out)
		}
	}
}

// A pattern that matches no scenario is an error that lists the scenarios.
func TestRun_StressWithoutMatch(t *testing.T) {
	if _, err := runStress(t, "nothing"); err == nil || !strings.Contains(err.Error(), "watches") {
		t.Errorf("got %v, want an error that names the scenarios", err)
	}
}
