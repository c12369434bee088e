//go:build integration

package main

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/bench/chaos/internal/check"
)

const moduleRoot = "../../.."

// Every mutant still applies and compiles, and names a check that exists. Outdated mutants fail.
func TestCatalog(t *testing.T) {
	imports := compiledPackages(t)
	for _, m := range catalog() {
		if err := typeCheck(m, imports); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
		if m.testPkg == "" && !slices.ContainsFunc(check.All(nil), func(r check.Result) bool { return r.Name == m.check }) {
			t.Errorf("%s: no check is named %q", m.name, m.check)
		}
	}
	valid := catalog()[0]
	for want, m := range map[string]mutant{
		"occurs 0 times":     {pkg: valid.pkg, from: "text that is gone"},
		"instead of once":    {pkg: valid.pkg, from: "return"},
		"undefined: renamed": {pkg: valid.pkg, from: valid.from, to: "renamed()"},
	} {
		if err := typeCheck(m, imports); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", m, err, want)
		}
	}
}

// compiledPackages imports the dependencies of all mutants from the build cache.
func compiledPackages(t *testing.T) types.Importer {
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, m := range catalog() {
		args = append(args, "./"+m.pkg)
	}
	listed, err := goCommand(t.Context(), moduleRoot, args...)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for line := range strings.SplitSeq(listed, "\n") {
		path, file, _ := strings.Cut(line, " ")
		files[path] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
}

// typeCheck checks the mutant's package, which is much faster than a build.
func typeCheck(m mutant, imports types.Importer) error {
	changed, broken, err := m.apply(moduleRoot)
	if err != nil {
		return err
	}
	paths, err := m.files(moduleRoot)
	if err != nil {
		return err
	}
	positions, files := token.NewFileSet(), make([]*ast.File, len(paths))
	for i, path := range paths {
		var source io.Reader // nil makes the parser read the file
		if path == changed {
			source = strings.NewReader(broken)
		}
		files[i], err = parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
	}
	_, err = (&types.Config{Importer: imports}).Check(m.pkg, positions, files, nil)
	return err
}

// A change within one function becomes a branch at its start. Any other change needs a separate build.
func TestNewBranch(t *testing.T) {
	const original = "package p; const c = 1; func f() { g(2) }; func g(int) (n int) { return 3 }"
	for _, c := range []struct{ from, to, want string }{
		{"2", "0", `func f() {if activeMutant == "m" { func() { g(0) }(); return };`},
		{"3", "0", `(n int) {if activeMutant == "m" { return func() (n int) { return 0 }() };`},
		{"1", "0", ""},
		{"g(2)", "h() }; func h() { g(0)", ""},
	} {
		b, ok := newBranch("m", original, strings.Replace(original, c.from, c.to, 1))
		if got := original[:b.offset] + b.code; ok != (c.want != "") || !strings.HasSuffix(got, c.want) {
			t.Errorf("%q to %q: got %q and %t, want the suffix %q", c.from, c.to, got, ok, c.want)
		}
	}
}

// Only a violation of the mutant's own check counts as a catch.
func TestMutant_Violation(t *testing.T) {
	for output, want := range map[string]string{
		"x_test.go:1: violation of \"no overlap\": a overlaps b\nFAIL": "a overlaps b",
		"x_test.go:1: violation of \"recovery\": no progress\nFAIL":    "",
		"x_test.go:1: waited 5m0s for a new owner\nFAIL":               "",
		"panic: test timed out after 2m0s":                             "",
		"PASS":                                                         "",
	} {
		if got, found := (mutant{check: overlap}).violation(output); got != want || found != (want != "") {
			t.Errorf("%q: got %q and %t, want %q", output, got, found, want)
		}
	}
}

// Bad arguments are errors, and not an empty run that passes.
func TestRun_BadArguments(t *testing.T) {
	for want, err := range map[string]error{
		`no mutant is named "typo"`: run(t.Context(), []string{"typo"}, 1, 1, false, false),
		"-seeds is 0":               run(t.Context(), nil, 1, 0, false, false),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
