package main

import (
	"fmt"
	"go/build"
	"os"
	"path/filepath"
	"strings"
)

// A mutant is a small breakage of one safety rule.
type mutant struct {
	name     string
	pkg      string // the package's directory in the module
	from, to string // source text that occurs once in the package, and its replacement
	run      string // the run of TestAimed that exposes the breakage
	check    string // the check that must report a violation
	// testPkg is set for a rule that no history of the lab can show. run then names a test of that
	// package, which must fail, and check is text that its failure must contain.
	testPkg string
}

// apply returns the path and the broken source of the file that the mutant changes. root is the
// module's directory, which stays unchanged.
func (m mutant) apply(root string) (path, source string, err error) {
	files, err := m.files(root)
	if err != nil {
		return "", "", err
	}
	matches := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return "", "", err
		}
		if n := strings.Count(string(text), m.from); n > 0 {
			matches += n
			path, source = file, strings.Replace(string(text), m.from, m.to, 1)
		}
	}
	if matches != 1 {
		return "", "", fmt.Errorf("%q occurs %d times in %s instead of once: update bench/chaos/mutants/catalog.go", m.from, matches, m.pkg)
	}
	return path, source, nil
}

// files returns the paths of the files that a build of the mutant's package compiles.
func (m mutant) files(root string) (paths []string, err error) {
	pkg, err := build.ImportDir(filepath.Join(root, m.pkg), 0)
	if err != nil {
		return nil, err
	}
	for _, name := range pkg.GoFiles {
		paths = append(paths, filepath.Join(pkg.Dir, name))
	}
	return paths, nil
}

// violation returns what the mutant's check reports in the output of a run, if anything. No other
// failure counts.
func (m mutant) violation(output string) (text string, found bool) {
	if m.testPkg != "" {
		return m.check, strings.Contains(output, "--- FAIL: "+m.run) && strings.Contains(output, m.check)
	}
	_, text, found = strings.Cut(output, fmt.Sprintf("violation of %q: ", m.check))
	text, _, _ = strings.Cut(text, "\n")
	return text, found
}
