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
	root  string // the module's directory
	temp  string // has the latest build
	seeds int
}

func (l lab) binary() string { return filepath.Join(l.temp, "chaos.test") }

// baseline checks that the runs of the mutants exist, and pass on the unbroken tree.
func (l lab) baseline(ctx context.Context, mutants []mutant) error {
	passed := map[string]bool{}
	for i, m := range mutants {
		if i == 0 || m.testPkg != mutants[i-1].testPkg {
			if err := l.build(ctx, m); err != nil {
				return err
			}
		}
		for seed := 1; seed <= l.seeds && !passed[m.run]; seed++ {
			if output, ok := l.run(ctx, m, seed); !ok {
				return fmt.Errorf("run %s does not pass on the unbroken tree with seed %d:\n%s", m.run, seed, output)
			}
		}
		passed[m.run] = true
	}
	return nil
}

// try returns one violation for each seed that catches the mutant, or an error if no seed does.
func (l lab) try(ctx context.Context, m mutant) (violations []string, err error) {
	overlay, err := l.writeOverlay(m)
	if err != nil {
		return nil, err
	}
	if err := l.build(ctx, m, "-overlay", overlay); err != nil {
		return nil, err
	}
	err = errors.New("every seed passed")
	for seed := 1; seed <= l.seeds; seed++ {
		output, passed := l.run(ctx, m, seed)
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

// writeOverlay returns the path of a file for go build -overlay that applies the mutant.
func (l lab) writeOverlay(m mutant) (string, error) {
	original, source, err := m.apply(l.root)
	if err != nil {
		return "", err
	}
	path, broken := filepath.Join(l.temp, "overlay.json"), filepath.Join(l.temp, m.name+".go")
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {original: broken}})
	if err != nil {
		return "", err
	}
	return path, errors.Join(os.WriteFile(broken, []byte(source), 0o600), os.WriteFile(path, overlay, 0o600))
}

func (l lab) build(ctx context.Context, m mutant, flags ...string) error {
	args := append([]string{"test", "-c", "-vet=off", "-ldflags=-w", "-o", l.binary()}, flags...)
	_, err := goCommand(ctx, l.root, append(args, "./"+cmp.Or(m.testPkg, "bench/chaos"))...)
	return err
}

// run runs one seed in its own process, so that a panic hides no other seed's result.
func (l lab) run(ctx context.Context, m mutant, seed int) (output string, passed bool) {
	pattern, success := "^TestAimed$/^"+m.run+"$", "--- PASS: TestAimed/"+m.run+"/"
	if m.testPkg != "" {
		pattern, success = "^"+m.run+"$", "--- PASS: "+m.run+" "
	}
	cmd := exec.CommandContext(ctx, l.binary(), "-test.v", "-test.timeout=2m", "-test.run="+pattern)
	cmd.Env = append(os.Environ(), fmt.Sprint("OARLOCK_SEEDS=", seed))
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
