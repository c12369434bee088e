//go:build integration

package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// The tests in this file recompile only a part of the standard library.

// skipOnUnknownGo skips a test that the command would refuse to build. .ci/newest-go reports such a release.
func skipOnUnknownGo(t *testing.T) {
	if _, err := hooksFor(runtime.Version()); err != nil {
		t.Skip(err)
	}
}

// buildTestdata returns a search that is ready to run with a package in testdata.
func buildTestdata(t *testing.T, name string) search {
	skipOnUnknownGo(t)
	s := search{options: options{pkg: "./testdata/" + name, timeout: defaultTimeout}, report: &reporter{out: io.Discard}}
	var err error
	s.binary, err = build(t.Context(), s.options, t.TempDir(), s.report)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

var digestLine = regexp.MustCompile(`(?m)^digest .*$`)

// What a test sees depends on the seed, and not on the garbage collector or on added log lines.
func TestReplay_DependsOnlyOnSeed(t *testing.T) {
	s := buildTestdata(t, "chance")
	digests := func(seed uint64) []string {
		o, err := s.execute(t.Context(), seed, io.Discard)
		if !o.passed {
			t.Fatalf("seed %d: %v\n%s", seed, err, o.output)
		}
		return digestLine.FindAllString(string(o.output), -1)
	}
	want := digests(1)
	if len(want) == 0 {
		t.Fatal("got no digests")
	}
	for _, line := range digests(2) {
		if slices.Contains(want, line) {
			t.Errorf("got %q for seeds 1 and 2, want different digests", line)
		}
	}
	for _, setting := range [][2]string{{"GOGC", "5"}, {"GOGC", "off"}, {"GOGC", "100"}, {"CHANCE_NOISE", "1"}} {
		t.Setenv(setting[0], setting[1])
		for range 2 {
			if got := digests(1); !slices.Equal(got, want) {
				t.Fatalf("with %v: got %q, want %q", setting, got, want)
			}
		}
	}
}

// A search says what is wrong with each kind of faulty test.
func TestSearch_Verdicts(t *testing.T) {
	built := buildTestdata(t, "faulty")
	const noRepeat = "does not repeat"
	for _, c := range []struct {
		test       string
		last       uint64
		failFast   bool
		wantFailed bool
		want       []string
	}{
		{test: "TestCorrect", last: 3, want: []string{"3 of 3 seeds passed"}},
		{test: "TestRace", last: 100, failFast: true, wantFailed: true, want: []string{"an update was lost", "-run TestRace -v ./testdata/faulty", "1 of "}},
		{test: "TestPanic", last: 2, wantFailed: true, want: []string{"a planned panic", "-seed 2 -run TestPanic", "2 of 2 seeds failed: [1 2]"}},
		{test: "TestFailsOnce", last: 2, wantFailed: true, want: []string{"seed 1 " + noRepeat, "1 of 2 seeds failed: [1]"}},
		{test: "TestSleepsOnce", last: 1, want: []string{"seed 1 " + noRepeat}},
		{test: "TestReordered", last: 1, want: []string{"1 of 1 seeds passed"}},
		{test: "TestLeavesProcess", last: 1, want: []string{"1 of 1 seeds passed"}},
		{test: "TestSpin", last: 1, wantFailed: true, want: []string{"TestSpin: a goroutine never yields", "faulty.spin("}},
		{test: "TestWithoutBubble", last: 1, want: []string{"no test called synctest.Test"}},
		{test: "TestMisspelled", last: 1, want: []string{"check -run"}},
		{test: "Test(", last: 2, want: []string{"invalid regexp"}},
	} {
		t.Run(c.test, func(t *testing.T) {
			t.Setenv("FAULTY_DIR", t.TempDir())
			var out strings.Builder
			s := built
			s.options = options{pkg: s.pkg, run: c.test, first: 1, last: c.last, failFast: c.failFast, timeout: defaultTimeout}
			s.report = &reporter{out: &out}
			err := s.run(t.Context())
			if errors.Is(err, errFailed) != c.wantFailed {
				t.Errorf("got %v, want a failed seed: %v", err, c.wantFailed)
			}
			if err != nil {
				out.WriteString(err.Error())
			}
			for _, want := range c.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("%q is missing from:\n%s", want, &out)
				}
			}
			if strings.Contains(out.String(), noRepeat) && !strings.Contains(c.want[0], noRepeat) {
				t.Errorf("a seed did not repeat:\n%s", &out)
			}
		})
	}
}

// A build that cannot begin ends with an error that names the cause.
func TestRun_BadBuild(t *testing.T) {
	skipOnUnknownGo(t)
	notJSON := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(notJSON, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		"testdata/missing":        {"./testdata/missing"},
		"exactly one package":     {"unicode/..."},
		"has no tests":            {"unsafe"},
		"instead of a file":       {"./testdata/chance/chance_test.go"},
		"text: invalid character": {"-overlay", notJSON, "./testdata/chance"},
	} {
		if err := run(t.Context(), args, io.Discard); err == nil || !strings.Contains(filepath.ToSlash(err.Error()), want) {
			t.Errorf("%q: got %v, want an error with %q", args, err, want)
		}
	}
}

// GOFLAGS=-json hides neither a compiler's error nor the dependency on dragonboat.
func TestBuild_JSONInGOFLAGS(t *testing.T) {
	skipOnUnknownGo(t)
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -json")
	err := run(t.Context(), []string{"./testdata/broken"}, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "undefined: missing") {
		t.Errorf("got %v, want the compiler's error", err)
	}
	tool := &toolchain{command: "go"}
	if pkg, err := tool.describe(t.Context(), options{pkg: "./testdata/service"}); !pkg.usesDragonboat {
		t.Errorf("got %+v and %v, want a package that uses dragonboat", pkg, err)
	}
}

// The command deletes the files that the go command leaves, as it does after Ctrl-C or with -work.
func TestRun_LeavesNoFiles(t *testing.T) {
	skipOnUnknownGo(t)
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	t.Setenv("GOTMPDIR", tmp)
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -work")
	if err := run(t.Context(), []string{"-run", "TestCorrect", "./testdata/faulty"}, io.Discard); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(tmp); len(left) > 0 || err != nil {
		t.Errorf("got %v and %v, want an empty directory", left, err)
	}
}
