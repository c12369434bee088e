package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// plainOutput overrides -json in GOFLAGS, which would change the output that this command reads.
const plainOutput = "-json=false"

// A testBinary has the tests of one package, built against the patched standard library.
type testBinary struct {
	path   string
	dir    string // of the package, where its tests run
	module string // the path of the package's module
}

// build compiles the tests of the package into the directory tmp.
func build(ctx context.Context, o options, tmp string, report *reporter) (testBinary, error) {
	tool, err := findToolchain(ctx)
	if err != nil {
		return testBinary{}, err
	}
	hooks, err := hooksFor(tool.GOVERSION)
	if err != nil {
		return testBinary{}, err
	}
	if err := tool.leaveModuleCache(); err != nil {
		return testBinary{}, err
	}
	files, err := patchStandardLibrary(filepath.Join(tool.GOROOT, "src"), hooks)
	if err != nil {
		return testBinary{}, fmt.Errorf("patch %s: %w; set GOTOOLCHAIN to an earlier release", tool.GOVERSION, err)
	}
	pkg, err := tool.describe(ctx, o)
	if err != nil {
		return testBinary{}, err
	}
	if pkg.usesDragonboat {
		files[filepath.Join(pkg.Dir, "oarlock_replay_test.go")] = inPackage(resetFile, pkg.Name+"_test")
	}
	index, err := files.write(tmp, o.overlay)
	if err != nil {
		return testBinary{}, err
	}

	// Windows needs the extension. vet cannot read the files that exist only in the overlay.
	binary := testBinary{path: filepath.Join(tmp, "test.exe"), dir: pkg.Dir, module: pkg.Module.Path}
	args := slices.Concat([]string{"-c", "-o", binary.path, "-overlay", index, "-vet=off"}, o.buildFlags(), []string{plainOutput, o.pkg})
	tool.env = append(tool.env, "GOTMPDIR="+tmp) // An interrupted go command does not delete its files.
	report.printf("building %s; the first build compiles every dependency again, which can take minutes", o.pkg)
	stop := report.periodically(func(elapsed time.Duration) string { return fmt.Sprint("still building after ", elapsed) })
	defer stop()
	_, err = tool.run(ctx, "test", args...)
	return binary, err
}

// A toolchain is the release of Go that the current directory and the environment select.
type toolchain struct {
	GOVERSION, GOROOT, GOMODCACHE string

	command string
	env     []string // added to the environment of the command
}

func findToolchain(ctx context.Context) (*toolchain, error) {
	tool := &toolchain{command: "go"}
	out, err := tool.run(ctx, "env", "-json", "GOVERSION", "GOROOT", "GOMODCACHE")
	if err != nil {
		return nil, err
	}
	return tool, json.Unmarshal(out, tool)
}

// leaveModuleCache reaches a downloaded toolchain through a symbolic link, because an overlay may not
// replace a file in the module cache. The link stays, so that the build cache serves the next run.
func (t *toolchain) leaveModuleCache() error {
	if !strings.HasPrefix(t.GOROOT, t.GOMODCACHE+string(filepath.Separator)) {
		return nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	// The name depends on the target, so a link that exists is already right.
	link := filepath.Join(cache, "oarlock-replay", fmt.Sprintf("go-%08x", crc32.ChecksumIEEE([]byte(t.GOROOT))))
	if err := os.MkdirAll(filepath.Dir(link), 0o700); err != nil {
		return err
	}
	if err := os.Symlink(t.GOROOT, link); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	t.GOROOT = link
	t.command = filepath.Join(link, "bin", "go")
	t.env = []string{"GOROOT=" + link, "GOTOOLCHAIN=local"}
	return nil
}

// packageInfo has the fields of "go list" that a build needs.
type packageInfo struct {
	Name, Dir, ImportPath     string
	Module                    struct{ Path string }
	TestGoFiles, XTestGoFiles []string

	usesDragonboat bool
}

func (t *toolchain) describe(ctx context.Context, o options) (packageInfo, error) {
	var pkg packageInfo
	out, err := t.run(ctx, "list", append(o.buildFlags(), "-json=Name,Dir,ImportPath,Module,TestGoFiles,XTestGoFiles", o.pkg)...)
	if err != nil {
		return pkg, err
	}
	if json.Unmarshal(out, &pkg) != nil { // The output has one object for each package.
		return pkg, fmt.Errorf("%s must match exactly one package", o.pkg)
	}
	// Files belong to no module, so their goroutines would never switch at a mutex.
	if pkg.ImportPath == "command-line-arguments" {
		return pkg, fmt.Errorf("%s: give a package instead of a file", o.pkg)
	}
	if len(pkg.TestGoFiles)+len(pkg.XTestGoFiles) == 0 {
		return pkg, fmt.Errorf("%s has no tests: does it need -tags?", o.pkg)
	}
	out, err = t.run(ctx, "list", append(o.buildFlags(), plainOutput, "-test", "-deps", o.pkg)...)
	pkg.usesDragonboat = slices.Contains(strings.Fields(string(out)), "github.com/lni/goutils/random")
	return pkg, err
}

// run returns the standard output of a go command.
func (t *toolchain) run(ctx context.Context, verb string, args ...string) ([]byte, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, t.command, append([]string{verb}, args...)...)
	cmd.Env = append(os.Environ(), t.env...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", verb, err, strings.TrimSpace(stderr.String()))
	}
	return out, nil
}
