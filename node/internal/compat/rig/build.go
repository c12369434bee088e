package rig

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// WorkerDir is the folder of the worker in a source tree.
const WorkerDir = "node/internal/compat/worker"

// Require skips the test unless OARLOCK_MIXED is set. Building a release needs the Git history and
// takes too long for a plain go test. ".ci/run all" sets the variable for all tests named TestMixed.
func Require(t *testing.T) {
	t.Helper()
	if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1 to run released binaries")
	}
}

// Releases returns the versions in .ci/releases, oldest first.
func Releases(t *testing.T) (versions []string) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(Tree(t), ".ci", "releases"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if fields := strings.Fields(line); len(fields) > 0 {
			versions = append(versions, fields[0])
		}
	}
	return versions
}

// ReleasesSince returns the version first, and all later versions.
func ReleasesSince(t *testing.T, first string) []string {
	t.Helper()
	all := Releases(t)
	return all[slices.Index(all, first):]
}

// Previous returns the newest release, which is the only release that runs beside the working tree.
func Previous(t *testing.T) string {
	t.Helper()
	all := Releases(t)
	return all[len(all)-1]
}

// Checkout returns the directory with the source of a release. With OARLOCK_MIXED=newest, any release
// but the previous skips the test, because its build shares little with that of the working tree.
func Checkout(t *testing.T, version string) string {
	t.Helper()
	if version != Previous(t) && os.Getenv("OARLOCK_MIXED") == "newest" {
		t.Skipf("set OARLOCK_MIXED=1 to run release %s", version)
	}
	tree := Tree(t)
	return run(t, tree, filepath.Join(tree, ".ci", "checkout"), version)
}

// BuildCommand builds the program in a folder of a source tree, and returns the binary's path.
func BuildCommand(t *testing.T, source, folder string) string {
	t.Helper()
	return build(t, filepath.Join(source, folder), ".", filepath.Base(folder))
}

// BuildTree builds the worker against the working tree, and returns the binary's path.
func BuildTree(t *testing.T, tags ...string) string {
	t.Helper()
	return build(t, Tree(t), "./"+WorkerDir, "tree", "-tags", strings.Join(tags, ","))
}

// BuildRelease builds the working tree's worker against the previous release, and returns the binary's path.
func BuildRelease(t *testing.T, tags ...string) string {
	t.Helper()
	version := Previous(t)
	tree, release := Tree(t), Checkout(t, version)
	replace := map[string]string{}
	for _, dir := range []string{release, tree} {
		err := fs.WalkDir(os.DirFS(dir), WorkerDir, func(name string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				source := "" // hides the release's own worker
				if dir == tree {
					source = filepath.Join(tree, name)
				}
				replace[filepath.Join(release, name)] = source
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	if err := os.WriteFile(overlay, marshal(t, map[string]any{"Replace": replace}), 0o600); err != nil {
		t.Fatal(err)
	}
	return build(t, release, "./"+WorkerDir, version, "-overlay", overlay, "-tags", strings.Join(tags, ","))
}

// building allows one build at a time, so that parallel tests do not compile the same packages.
var building sync.Mutex

func build(t *testing.T, dir, pkg, name string, flags ...string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), name)
	building.Lock()
	defer building.Unlock()
	// Unlike "go build", "go run" caches the linked program.
	run(t, dir, "go", slices.Concat([]string{"run", "-exec=cp"}, flags, []string{pkg, binary})...)
	return binary
}

// Tree returns the directory of the main module.
func Tree(t *testing.T) string {
	t.Helper()
	return run(t, ".", "go", "list", "-m", "-f", "{{.Dir}}", "github.com/oarlock/oarlock")
}

func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
