//go:build integration && unix

package cluster_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Whichever file the node may not use, the error is a permission error and does not advise
// discarding the data. The node starts again once the permissions are corrected.
func TestDir_NoPermission(t *testing.T) {
	const child, nobody = "OARLOCK_TEST_UNPRIVILEGED", 65534
	if os.Getenv(child) != "" {
		if err := syscall.Setuid(nobody); err != nil {
			t.Skipf("cannot drop privileges: %v", err)
		}
		if err := syscall.Access(os.TempDir(), 7); err != nil {
			t.Skipf("an unprivileged user has no temporary directory: %v", err)
		}
	} else {
		t.Parallel()
		if os.Geteuid() == 0 { // Permissions do not apply to root.
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestDir_NoPermission$")
			cmd.Env = append(os.Environ(), child+"=1")
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			must(t, err)
			return
		}
	}
	original := t.TempDir()
	for range 2 { // The second start writes a table.
		n := openReady(t, original)
		harness.MustPut(t, n.ShardAt(1), "k", "v")
		harness.MustClose(t, n)
	}
	refused := 0
	must(t, fs.WalkDir(os.DirFS(original), ".", func(name string, _ fs.DirEntry, err error) error {
		if err == nil && startWithout(t, original, name) {
			refused++
		}
		return err
	}))
	if refused < 6 {
		t.Errorf("only %d starts were refused", refused)
	}
}

// startWithout starts a node in a copy of a directory in which the named file is inaccessible. It
// reports whether the start failed.
func startWithout(t *testing.T, original, name string) bool {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(original)))
	path := filepath.Join(dir, name)
	must(t, os.Chmod(path, 0))
	n, err := node.Open(t.Context(), harness.RealConfig(dir))
	var closeErr error
	if err == nil {
		_ = n.Ready(t.Context())
		err, closeErr = n.Err(), n.Close()
	}
	_ = os.Chmod(path, 0o700) // The node may have replaced or deleted the file.
	if err == nil {
		return false
	}
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "keep the data") ||
		strings.Contains(err.Error(), "empty") || strings.Contains(err.Error(), "another directory") {
		t.Errorf("%s: got %q, want a permission error that advises keeping the data", name, err)
	}
	if closeErr == nil { // Otherwise the directory may stay locked.
		n := openReady(t, dir)
		if r, err := n.ShardAt(1).Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("%s: with permissions again: got %q, %v, want v", name, r.Value, err)
		}
		harness.MustClose(t, n)
	}
	return true
}
