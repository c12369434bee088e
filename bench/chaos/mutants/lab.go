package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A lab builds and runs the tests of the fault lab.
type lab struct {
	root     string // the module's directory
	temp     string // has the builds
	seeds    []int
	combined sources
	separate map[string]sources // by mutant
	binaries map[string]string  // the combined build of each testPkg
}

// baseline makes the combined builds. It checks that the runs of the mutants exist, and pass while no
// mutant is active.
func (l lab) baseline(ctx context.Context, mutants []mutant) (err error) {
	passed := map[string]bool{}
	for _, m := range mutants {
		if l.binaries[m.testPkg] == "" {
			l.binaries[m.testPkg], err = l.build(ctx, m, l.combined)
			if err != nil {
				return err
			}
		}
		if passed[m.run] {
			continue
		}
		for _, seed := range l.seeds {
			if output, ok := l.runSeed(ctx, l.binaries[m.testPkg], mutant{run: m.run, testPkg: m.testPkg}, seed); !ok {
				return fmt.Errorf("run %s does not pass on the unbroken tree with seed %d:\n%s", m.run, seed, output)
			}
		}
		passed[m.run] = true
	}
	return nil
}

// try returns one violation for each seed that catches the mutant, or an error if no seed does.
func (l lab) try(ctx context.Context, m mutant) (violations []string, err error) {
	binary := l.binaries[m.testPkg]
	if files, ok := l.separate[m.name]; ok {
		binary, err = l.build(ctx, m, files)
		if err != nil {
			return nil, err
		}
	}
	err = errors.New("every seed passed")
	for _, seed := range l.seeds {
		output, passed := l.runSeed(ctx, binary, m, seed)
		if text, found := m.violation(output); found {
			violations = append(violations, text)
		} else if !passed {
			err = fmt.Errorf("seed %d failed without a violation of %q:\n%s", seed, m.check, output)
		}
	}
	if len(violations) == 0 {
		return nil, err
	}
	return violations, nil
}

// build compiles the tests that expose a mutant with the given files, and returns the binary's path.
func (l lab) build(ctx context.Context, m mutant, files sources) (string, error) {
	dir, err := os.MkdirTemp(l.temp, "")
	if err != nil {
		return "", err
	}
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "lab.test")
	if err := writeOverlay(overlay, files); err != nil {
		return "", err
	}
	_, err = goCommand(ctx, l.root, "test", "-c", "-tags=integration", "-vet=off", "-ldflags=-w", "-overlay", overlay, "-o", binary, l.testDir(m))
	return binary, err
}

// testDir returns the directory of the tests that expose a mutant.
func (l lab) testDir(m mutant) string { return filepath.Join(l.root, cmp.Or(m.testPkg, "bench/chaos")) }

// writeOverlay writes a file for go build -overlay, and the sources beside it.
func writeOverlay(path string, files sources) error {
	replace := map[string]string{}
	for original, source := range files {
		replace[original] = fmt.Sprintf("%s.%d.go", path, len(replace))
		if err := os.WriteFile(replace[original], []byte(source), 0o600); err != nil {
			return err
		}
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	return errors.Join(err, os.WriteFile(path, overlay, 0o600))
}

// runSeed runs one seed in its own process, so that a panic hides no other seed's result.
func (l lab) runSeed(ctx context.Context, binary string, m mutant, seed int) (output string, passed bool) {
	pattern, success := "^TestAimed$/^"+m.run+"$", "--- PASS: TestAimed/"+m.run+"/"
	if m.testPkg != "" {
		pattern, success = "^"+m.run+"$", "--- PASS: "+m.run+" "
	}
	cmd := exec.CommandContext(ctx, binary, "-test.v", "-test.timeout=2m", "-test.run="+pattern)
	cmd.Dir = l.testDir(m) // Tests open their testdata by relative paths.
	cmd.Env = append(os.Environ(), fmt.Sprint("OARLOCK_SEEDS=", seed), switchVariable+"="+m.name)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%s%v", out, err), false
	}
	return string(out), strings.Contains(string(out), success)
}

// goCommand runs the go command in dir and returns what it printed.
func goCommand(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", args[0], err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
