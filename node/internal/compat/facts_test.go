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

const (
	oldestRelease     = "0.1.0"
	firstWithTasks    = "0.5.0" // and with package app
	firstWithPerKey   = "0.6.0" // and with pauses
	firstWithRecovery = "0.6.0"
	firstWithAppOpen  = "0.7.0"
	firstWithSync     = "0.7.0"
	firstWithMoves    = "0.7.0" // the history of moves
	firstWithClock    = "0.7.0" // TokensFromClock
	firstWithUnfit    = "0.7.0" // the rule for failing work
	firstWithVerify   = "0.8.0" // and with Config.Release and DecodeWithDefaults
	firstWithFindings = "0.9.0" // and with the names of peers in node.json

	// In this release, all shards of an owner have the same successor.
	lastWithOneSuccessor = "0.8.0"

	// A replica of this release ignores the limit of a watch's read.
	lastWithUnlimitedReads = "0.9.0"

	// An upgrade from this release or a later release can be rolled back without MaxFormat.
	firstWithDefaultRollback = "0.6.0"
)

func isSince(t *testing.T, version, first string) bool {
	return slices.Contains(rig.ReleasesSince(t, first), version)
}

// forReleasesSince runs a subtest for the release first and for each later release. A test that named
// one release would drop out of .ci/run with the next release; see rig.Checkout.
func forReleasesSince(t *testing.T, first string, test func(t *testing.T, version string)) {
	for _, version := range rig.ReleasesSince(t, first) {
		t.Run(version, func(t *testing.T) { test(t, version) })
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantFacts checks that every line of testdata/*/name is among the facts of the working tree. New
// facts are allowed. With OARLOCK_GOLDEN=VERSION it first writes that release's file.
func wantFacts(t *testing.T, name string, facts []string) {
	t.Helper()
	slices.Sort(facts)
	facts = slices.Compact(facts)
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

// goldenFiles returns the file of that name for each release in .ci/releases, from the first release
// that had the file. A missing file fails the test that opens it.
func goldenFiles(t *testing.T, name string) (files []string) {
	t.Helper()
	first := "0.2.0"
	switch name {
	case "cluster.zip", "handler.txt", "protobuf.txt":
		first = oldestRelease
	case "slow.zip":
		first = "0.4.0"
	case "app.txt":
		first = firstWithTasks
	case "embedded.txt":
		first = firstWithAppOpen
	case "recovered.zip":
		first = firstWithRecovery
	case "damaged.zip":
		first = firstWithFindings
	}
	for _, version := range rig.ReleasesSince(t, first) {
		files = append(files, filepath.Join("testdata", version, name))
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
