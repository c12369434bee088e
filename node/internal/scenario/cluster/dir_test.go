//go:build integration

package cluster_test

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, what, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("%s: got %q, want it to contain %q", what, got, part)
		}
	}
}

func openReady(t *testing.T, dir string) *node.Node {
	t.Helper()
	n, err := node.Open(t.Context(), harness.RealConfig(dir))
	must(t, err)
	t.Cleanup(func() { _ = n.Close() }) // Closing fails if the test has taken the files away.
	must(t, n.Ready(t.Context()))
	return n
}

func needUnix(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs Unix file semantics")
	}
}

// A node whose directory is taken away fails and says why, although its open files still work.
func TestDir_TakenAway(t *testing.T) {
	needUnix(t)
	t.Parallel()
	for name, take := range map[string]func(dir string) error{
		"Deleted":      os.RemoveAll,
		"StateDeleted": func(dir string) error { return os.RemoveAll(filepath.Join(dir, "state")) },
		"RaftDeleted":  func(dir string) error { return os.RemoveAll(filepath.Join(dir, "raft")) },
		"EmptyMountPoint": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700))
		},
		"ReplacedByCopy": func(dir string) error {
			return errors.Join(os.CopyFS(dir+".new", os.DirFS(dir)), os.Rename(dir, dir+".old"), os.Rename(dir+".new", dir))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			n := openReady(t, dir)
			if err := take(dir); err != nil {
				t.Logf("the node changed a file meanwhile: %v", err)
			}
			select {
			case <-n.Done():
			case <-time.After(30 * time.Second):
				t.Fatal("the node still runs")
			}
			wantText(t, "Err", n.Err().Error(), dir, "was deleted, moved, replaced or unmounted")
			if got := harness.Probe(n, "/livez").Code; got != http.StatusServiceUnavailable {
				t.Errorf("/livez: got %d, want 503", got)
			}
			if _, err := n.ShardAt(1).Put(t.Context(), "k", nil, nil); !errors.Is(err, node.ErrClosed) {
				t.Errorf("put: got %v, want ErrClosed", err)
			}
		})
	}
}

// A relative directory stays in use after the process changes its working directory.
func TestDir_Chdir(t *testing.T) {
	first := t.TempDir()
	t.Chdir(first)
	n := openReady(t, "data")
	t.Chdir(t.TempDir())
	value := strings.Repeat("v", 256<<10)
	for _, key := range []string{"a", "b", "c", "d"} { // enough for a new write-ahead log
		harness.MustPut(t, n.ShardAt(1), key, value)
	}
	harness.MustClose(t, n)
	r, err := openReady(t, filepath.Join(first, "data")).ShardAt(1).Get(t.Context(), "d")
	if err != nil || string(r.Value) != value {
		t.Errorf("after a restart: got %d bytes, %v, want the value", len(r.Value), err)
	}
}

// Paths work as people type them. Unclear ones are refused, and nothing is created for them.
func TestDir_AsTyped(t *testing.T) {
	needUnix(t)
	home, wd := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("STATE", home)
	t.Setenv("UNSET", "")
	t.Chdir(wd)
	open := func(dir string) (id string, err error) {
		c := harness.RealConfig(dir)
		c.Bootstrap = 0
		n, err := node.Open(t.Context(), c)
		if err != nil {
			return "", err
		}
		return n.ID(), n.Close()
	}
	dir := filepath.Join(home, "my data")
	want, err := open(dir)
	must(t, err)
	for _, typed := range []string{
		dir + "/", " " + dir + "\r\n", `"` + dir + `"`, "\ufeff'" + dir + "'", "~/my data", "$STATE/my data",
		"${STATE}/my data", "$(STATE)/my data", "%STATE%/my data", "../" + filepath.Base(home) + "//my data/.",
	} {
		if got, err := open(typed); err != nil || got != want {
			t.Errorf("Dir %q: got node %q, %v, want node %s", typed, got, err, want)
		}
	}
	for typed, why := range map[string]string{
		"a/${UNSET}b": "UNSET is not set",
		"$UNSET/data": "UNSET is not set", "~alice/data": "~user", " ": "blank", "file:///data": "URL",
		`C:\data`: "Windows", "da\nta": "control character", "${STATE:-x}/data": "${NAME}",
	} {
		if _, err := open(typed); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), why) {
			t.Errorf("Dir %q: got %v, want ErrInvalid with %q", typed, err, why)
		}
	}
	if left, _ := os.ReadDir(wd); len(left) > 0 {
		t.Errorf("the working directory now contains %v", left)
	}
	// These paths contain no variable: one is percent-encoded, and the others have a parent that
	// exists under its literal name.
	for _, parent := range []string{"$UNSET-a", "$STATE-b"} {
		must(t, os.Mkdir(filepath.Join(home, parent), 0o700))
	}
	for _, name := range []string{"%C3%A9t%C3%A9", "data$UNSET", "a${UNSET}/b%UNSET%", "a${b", "$UNSET-a/data", "$STATE-b/new/data"} {
		_, err := open(filepath.Join(home, name))
		if _, missing := os.Stat(filepath.Join(home, name, "node.json")); err != nil || missing != nil {
			t.Errorf("new Dir %q: got %v and %v, want a node at the literal path", name, err, missing)
		}
	}
	// Release 0.1.0 created these names literally.
	for _, literal := range []string{"~/my data", "$UNSET/data", "data "} {
		_, err := open(filepath.Join(wd, "made"))
		must(t, err)
		want, _ := open(filepath.Join(wd, "made"))
		must(t, errors.Join(os.MkdirAll(filepath.Dir(literal), 0o755), os.Rename("made", literal)))
		if got, err := open(literal); err != nil || got != want {
			t.Errorf("existing Dir %q: got node %q, %v, want node %s", literal, got, err, want)
		}
	}
}

// With ".." below a linked working directory, release 0.1.0 put raft/ beside the link and all else
// beside its target. Such a node still starts.
func TestDir_DotDotBelowLink(t *testing.T) {
	needUnix(t)
	target, links := t.TempDir(), t.TempDir()
	must(t, errors.Join(os.Mkdir(target+"/wd", 0o755), os.Symlink(target+"/wd", links+"/wd"), os.Mkdir(links+"/data", 0o755)))
	n := openReady(t, target+"/data")
	harness.MustPut(t, n.ShardAt(1), "k", "v")
	harness.MustClose(t, n)
	must(t, os.Rename(target+"/data/raft", links+"/data/raft"))
	t.Chdir(links + "/wd")
	if r, err := openReady(t, "../data").ShardAt(1).Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
		t.Errorf("got %q, %v, want v", r.Value, err)
	}
}

// Other users cannot enter any directory that the node creates. An existing one keeps its mode.
func TestDir_Mode(t *testing.T) {
	needUnix(t)
	t.Parallel()
	root := t.TempDir()
	must(t, os.Chmod(root, 0o755))
	harness.MustClose(t, openReady(t, root))
	harness.MustClose(t, openReady(t, filepath.Join(root, "new", "data")))
	must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		want := fs.FileMode(0o700)
		if path == root {
			want = 0o755
		}
		info, err := d.Info()
		if err == nil && info.Mode().Perm() != want {
			t.Errorf("%s: got mode %v, want %v", path, info.Mode().Perm(), want)
		}
		return err
	}))
}
