package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// releaseMain is the main package of a release's worker.
const releaseMain = `package main

import "github.com/oarlock/oarlock/bench/chaos/internal/worker"

func main() { worker.Main() }
`

// releaseFormats returns the newest cluster format of each release that the lab can mix in.
func releaseFormats() map[string]uint32 { return map[string]uint32{"0.12.0": 6} }

// buildRelease builds this tree's worker against a release and returns the binary's path, which is
// in dir. An overlay adds the worker's packages to the release's source.
func buildRelease(ctx context.Context, version, dir string) (string, error) {
	tree, err := output(ctx, ".", "go", "list", "-m", "-f", "{{.Dir}}", "github.com/oarlock/oarlock")
	if err != nil {
		return "", fmt.Errorf("run the lab inside a clone of the repository: %w", err)
	}
	release, err := output(ctx, tree, filepath.Join(tree, ".ci", "checkout"), version)
	if err != nil {
		return "", err
	}
	const mainPackage = "bench/chaos/releaseworker"
	mainFile := filepath.Join(dir, "main.go")
	replace := map[string]string{filepath.Join(release, mainPackage, "main.go"): mainFile}
	for _, pkg := range []string{
		"bench/chaos/internal/history", "bench/chaos/internal/workload", "bench/chaos/internal/worker",
		"bench/internal/aging", "bench/internal/strain", "node/nodetest/probe",
	} {
		hidden, _ := os.ReadDir(filepath.Join(release, pkg)) // The release may lack the package.
		for _, f := range hidden {
			replace[filepath.Join(release, pkg, f.Name())] = ""
		}
		files, err := os.ReadDir(filepath.Join(tree, pkg))
		if err != nil {
			return "", err
		}
		for _, f := range files {
			replace[filepath.Join(release, pkg, f.Name())] = filepath.Join(tree, pkg, f.Name())
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlayFile, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "release-"+version)
	for name, content := range map[string][]byte{overlayFile: overlay, mainFile: []byte(releaseMain)} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			return "", err
		}
	}
	_, err = output(ctx, release, "go", "build", "-buildvcs=false", "-ldflags=-w", "-overlay", overlayFile, "-o", binary, "./"+mainPackage)
	return binary, err
}

// output runs a command in dir and returns what it printed.
func output(ctx context.Context, dir, name string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", filepath.Base(name), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}
