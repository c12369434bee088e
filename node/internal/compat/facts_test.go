package compat_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// wantFacts checks that every line of testdata/*/name is among the facts of the working tree. New
// facts are allowed. With OARLOCK_GOLDEN=VERSION it first writes that release's file.
func wantFacts(t *testing.T, name string, facts []string) {
	t.Helper()
	slices.Sort(facts)
	if version := os.Getenv("OARLOCK_GOLDEN"); version != "" {
		writeGolden(t, version, name, []byte(strings.Join(facts, "\n")+"\n"))
	}
	for _, file := range goldenFiles(t, name) {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			if _, found := slices.BinarySearch(facts, strings.TrimSpace(line)); !found {
				t.Errorf("%s: no longer true: %s", file, line)
			}
		}
	}
}

// goldenFiles returns the file of that name for each release.
func goldenFiles(t *testing.T, name string) (files []string) {
	t.Helper()
	releases, err := filepath.Glob("testdata/[0-9]*")
	if err != nil || len(releases) == 0 {
		t.Fatalf("testdata has no release: %v", err)
	}
	for _, dir := range releases {
		files = append(files, filepath.Join(dir, name))
	}
	return files
}

// writeGolden creates a golden file. It never replaces one.
func writeGolden(t *testing.T, version, name string, b []byte) {
	t.Helper()
	file := filepath.Join("testdata", version, name)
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
