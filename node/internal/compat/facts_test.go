//go:build integration

package compat_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantFacts checks that every line of the previous release's file is among the facts of the working
// tree. New facts are allowed. With OARLOCK_GOLDEN it first writes that file.
func wantFacts(t *testing.T, name string, facts []string) {
	t.Helper()
	slices.Sort(facts)
	facts = slices.Compact(facts)
	if writesGolden() {
		writeGolden(t, name, []byte(strings.Join(facts, "\n")+"\n"))
	}
	file := filepath.Join("testdata", rig.Previous(t), name)
	b, err := os.ReadFile(file)
	must(t, err)
	for line := range strings.Lines(string(b)) {
		if _, found := slices.BinarySearch(facts, strings.TrimSpace(line)); !found {
			t.Errorf("%s: no longer true: %s", file, line)
		}
	}
}

// goldenFiles returns the stored data of that name for each release in .ci/releases, from the first
// release that had the file. A missing file fails the test that opens it.
func goldenFiles(t *testing.T, name string) (files []string) {
	t.Helper()
	first := map[string]string{
		"cluster.zip": "0.1.0", "cluster.backup": "0.2.0", "export.json": "0.2.0",
		"slow.zip": "0.4.0", "recovered.zip": "0.6.0", "damaged.zip": "0.9.0",
		"rebuilt.zip": "0.12.0", "crashed.zip": "0.12.0",
	}
	for _, version := range rig.ReleasesSince(t, first[name]) {
		files = append(files, filepath.Join("testdata", version, name))
	}
	return files
}

// writesGolden reports whether the tests write the golden files of the newest release in .ci/releases.
func writesGolden() bool { return os.Getenv("OARLOCK_GOLDEN") != "" }

func skipUnlessWritingGolden(t *testing.T) {
	t.Helper()
	if !writesGolden() {
		t.Skip("set OARLOCK_GOLDEN to write the golden files of a release")
	}
}

// writeGolden creates a golden file. It never replaces one.
func writeGolden(t *testing.T, name string, b []byte) {
	t.Helper()
	file := filepath.Join("testdata", rig.Previous(t), name)
	if _, err := os.Stat(file); err == nil {
		t.Fatalf("%s exists, and golden files are never replaced", file)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, b, 0o644); err != nil {
		t.Fatal(err)
	}
}
