//go:build integration

package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// usedDir returns the directory of a node that bootstrapped a cluster and was closed.
func usedDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	n := harness.MustOpen(t, harness.RealConfig(dir))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := n.Ready(ctx); err != nil {
		t.Fatalf("ready: %v", err)
	}
	harness.MustClose(t, n)
	return dir
}

// editIdentity changes fields of node.json.
func editIdentity(t *testing.T, dir string, change func(map[string]any)) {
	t.Helper()
	name := filepath.Join(dir, "node.json")
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var m map[string]any
	if err := json.Unmarshal(b, &m); err != nil {
		t.Fatal(err)
	}
	change(m)
	b, err = json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, name, string(b))
}

func writeFile(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// A badDir turns a good directory into one that Open must refuse, and lists parts of the expected
// error.
type badDir struct {
	spoil func(t *testing.T, dir string)
	want  []string
}

func setIdentity(key string, value any) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		editIdentity(t, dir, func(m map[string]any) { m[key] = value })
	}
}

func badDirs(other string) map[string]badDir {
	write := func(content string) func(*testing.T, string) {
		return func(t *testing.T, dir string) { writeFile(t, filepath.Join(dir, "node.json"), content) }
	}
	return map[string]badDir{
		"empty identity":     {write(""), []string{"node.json is damaged", "restore the whole directory"}},
		"garbage identity":   {write("\x00\xff{{{"), []string{"node.json is damaged", "restore the whole directory"}},
		"truncated identity": {write(`{"format": 1, "id": "`), []string{"node.json is damaged", "restore the whole directory"}},
		"no id":              {setIdentity("id", ""), []string{"no valid id", "restore the whole directory"}},
		"bad id":             {setIdentity("id", "../../etc"), []string{"no valid id", "restore the whole directory"}},
		"garbage plan":       {setIdentity("plan", map[string]any{"nodes": 7}), []string{"damaged plan", "restore the whole directory"}},
		"empty plan":         {setIdentity("plan", map[string]any{}), []string{"damaged plan", "restore the whole directory"}},
		"founded, no plan":   {setIdentity("plan", nil), []string{"damaged plan", "restore the whole directory"}},
		"newer layout":       {setIdentity("format", 2), []string{"layout 2", "up to 1", "run the newer binary"}},
		"newer cluster":      {setIdentity("newest", 99), []string{"version 99", "run the newer binary"}},
		"identity lost":      {remove("node.json"), []string{"no node.json", "restore the whole directory"}},
		"state lost":         {remove("state"), []string{"state", "restore the whole directory"}},
		"state emptied":      {empty("state"), []string{"state", "restore the whole directory"}},
		"state garbage":      {garbage("state"), []string{"state", "restore the whole directory"}},
		"in use":             {func(t *testing.T, dir string) { harness.MustOpen(t, harness.RealConfig(dir)) }, []string{"directory is in use", "stop the other process"}},
		"in use by a copy": {func(t *testing.T, dir string) {
			writeFile(t, filepath.Join(dir, "COPIED"), "")
		}, []string{"directory is in use", "one of two copies", "delete the file COPIED"}},
		"identity is a directory": {func(t *testing.T, dir string) {
			remove("node.json")(t, dir)
			if err := os.Mkdir(filepath.Join(dir, "node.json"), 0o755); err != nil {
				t.Fatal(err)
			}
		}, []string{"node.json"}},
		"another's state": {replace("state", other), []string{"Config.Dir = ", "node = ", "node.json has", "restore the whole directory"}},
	}
}

func remove(name string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
}

func empty(name string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		remove(name)(t, dir)
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// replace overwrites the entry called name with the same entry from another directory.
func replace(name, other string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		remove(name)(t, dir)
		if err := os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(other, name))); err != nil {
			t.Fatal(err)
		}
	}
}

// garbage overwrites every file below name.
func garbage(name string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		err := filepath.WalkDir(filepath.Join(dir, name), func(p string, d os.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() && d.Name() != "LOCK" {
				writeFile(t, p, strings.Repeat("garbage ", 100))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Open fails within a second, with one clear error, on a directory that is corrupt, in use, marked
// as a copy, or from another node, cluster or newer binary. It leaves neither the lock nor the port
// taken. An empty directory makes a new node.
//
// See https://github.com/etcd-io/etcd/issues/10600.
func TestOpen_WrongDirectory(t *testing.T) {
	good, other := usedDir(t), usedDir(t)
	own := harness.RealConfig(t.TempDir())
	if runtime.GOOS == "linux" {
		own.Bind = "127.3.0.1:0" // nobody else takes a port there
	}
	free := harness.MustOpen(t, own)
	addr := free.Addr()
	harness.MustClose(t, free)
	for name, b := range badDirs(other) {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "dir")
			if err := os.CopyFS(dir, os.DirFS(good)); err != nil {
				t.Fatal(err)
			}
			b.spoil(t, dir)
			c := harness.RealConfig(dir)
			c.Bind = addr
			fastest := time.Hour
			for range 3 { // the next finds nothing locked or bound by the one before
				began := time.Now()
				n, err := node.Open(t.Context(), c)
				if err == nil {
					harness.MustClose(t, n)
					t.Fatal("open: got nil, want an error")
				}
				fastest = min(fastest, time.Since(began))
				if locked := strings.HasPrefix(name, "in use"); errors.Is(err, node.ErrDirLocked) != locked || errors.Is(err, node.ErrInvalid) && locked {
					t.Errorf("open: got %v", err)
				}
				for _, part := range append(b.want, dir) {
					if !strings.Contains(err.Error(), part) {
						t.Errorf("open: got %q, want something with %q", err, part)
					}
				}
			}
			if fastest > time.Second { // a busy machine may hold up one or two
				t.Errorf("open took %v at least, want 1 s at most", fastest)
			}
		})
	}
	c := harness.RealConfig(good)
	c.Bind = addr
	was := harness.MustOpen(t, c) // the copies left it alone
	harness.MustClose(t, was)
	c.Dir = filepath.Join(t.TempDir(), "empty")
	if n := harness.MustOpen(t, c); n.ID() == was.ID() || n.Status().Incarnation != 1 {
		t.Errorf("an empty directory at a known address is node %s, start %d", n.ID(), n.Status().Incarnation)
	}
}

// An older binary opens a directory whose node.json has extra fields from a newer one, as long as
// neither the layout nor the cluster version is newer.
//
// See https://github.com/etcd-io/etcd/issues/13514.
func TestOpen_IdentityFromNewerBinary(t *testing.T) {
	dir := usedDir(t)
	editIdentity(t, dir, func(m map[string]any) {
		m["later"] = 1
		m["plan"].(map[string]any)["later"] = 1
	})
	if err := harness.MustOpen(t, harness.RealConfig(dir)).Close(); err != nil {
		t.Fatal(err)
	}
	editIdentity(t, dir, func(m map[string]any) {
		if m["later"] != 1.0 {
			t.Errorf("the newer binary's field after a start of the older one: got %v, want 1", m["later"])
		}
	})
}

// A Raft log that is missing, damaged or from another cluster is detected when the replicas start.
// The node fails with a clear error, and its process survives.
//
// See https://github.com/etcd-io/etcd/issues/10600.
func TestOpen_WrongRaftLog(t *testing.T) {
	good, other := usedDir(t), usedDir(t)
	for name, spoil := range map[string]func(*testing.T, string){"lost": remove("raft"), "emptied": empty("raft"), "garbage": garbage("raft"), "another's": replace("raft", other)} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "dir")
			if err := os.CopyFS(dir, os.DirFS(good)); err != nil {
				t.Fatal(err)
			}
			spoil(t, dir)
			n, err := node.Open(t.Context(), harness.RealConfig(dir))
			if err != nil {
				t.Fatalf("open: %v", err)
			}
			select {
			case <-n.Done():
			case <-time.After(20 * time.Second):
				t.Error("the node runs without its log")
			}
			for _, part := range []string{dir, "restore the whole directory"} {
				if err := n.Healthy(); err == nil || !strings.Contains(err.Error(), part) {
					t.Errorf("the node's error: got %v, want something with %q", err, part)
				}
			}
			harness.MustClose(t, n)
		})
	}
}

// If the directory cannot be created or written, the error names it and says what to do.
func TestOpen_DirUnusable(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	writeFile(t, file, "")
	for name, dir := range map[string]string{"is a file": file, "below a file": file + "/dir", "not creatable": "/proc/none/dir"} {
		_, err := node.Open(t.Context(), harness.RealConfig(dir))
		if !errors.Is(err, node.ErrInvalid) || !strings.Contains(fmt.Sprint(err), "Config.Dir = ") || !strings.Contains(fmt.Sprint(err), dir) {
			t.Errorf("%s: got %v, want ErrInvalid with Config.Dir", name, err)
		}
	}
}

// Only one node at a time can use a directory, within a process and across processes.
func TestOpen_DirLocked(t *testing.T) {
	if dir := os.Getenv("OARLOCK_TEST_DIR"); dir != "" { // the other process
		_, err := node.Open(t.Context(), harness.RealConfig(dir))
		if !errors.Is(err, node.ErrDirLocked) || !strings.Contains(err.Error(), dir) {
			t.Errorf("open in another process: got %v, want ErrDirLocked with the directory", err)
		}
		return
	}
	dir := t.TempDir()
	n := harness.MustOpen(t, harness.RealConfig(dir))
	_, err := node.Open(t.Context(), harness.RealConfig(dir))
	if !errors.Is(err, node.ErrDirLocked) || !strings.Contains(err.Error(), dir) {
		t.Errorf("open again: got %v, want ErrDirLocked with the directory", err)
	}
	if err := node.ForgetPlan(dir); !errors.Is(err, node.ErrDirLocked) {
		t.Errorf("forget plan: got %v, want ErrDirLocked", err)
	}
	if runtime.GOOS == "linux" { // elsewhere it costs the lock
		for _, file := range []string{"LOCK", "state/LOCK"} { // as a backup does
			if _, err := os.ReadFile(filepath.Join(dir, file)); err != nil {
				t.Fatal(err)
			}
		}
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestOpen_DirLocked$")
	cmd.Env = append(os.Environ(), "OARLOCK_TEST_DIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("other process: %v\n%s", err, out)
	}
	harness.MustClose(t, n)
	harness.MustOpen(t, harness.RealConfig(dir))
}

// A directory is also locked against a second Open under another path in the same process, where
// the operating system's locks do not help.
func TestOpen_DirLocked_OtherName(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dir")
	link := dir + "-link"
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	n := harness.MustOpen(t, harness.RealConfig(dir))
	if _, err := node.Open(t.Context(), harness.RealConfig(link)); !errors.Is(err, node.ErrDirLocked) {
		t.Errorf("open by another name: got %v, want ErrDirLocked", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "COPIED")); err == nil {
		t.Error("the directory is marked as copied")
	}
	if _, err := n.ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
		t.Fatal(err)
	}
	harness.MustClose(t, n)
	n = harness.MustOpen(t, harness.RealConfig(link))
	if _, err := n.ShardAt(1).Get(t.Context(), "k"); err != nil {
		t.Errorf("get what was acknowledged: %v", err)
	}
}

// If an address is unusable, the error names the setting and the directory is unlocked again.
func TestOpen_BadAddress(t *testing.T) {
	t.Parallel()
	taken := harness.MustOpen(t, harness.RealConfig(t.TempDir()))
	dir := t.TempDir()
	for name, bind := range map[string]string{"in use": taken.Addr(), "not resolvable": "none.invalid:0", "not ours": "192.0.2.1:0"} {
		c := harness.RealConfig(dir)
		c.Bind, c.Insecure = bind, true
		_, err := node.Open(t.Context(), c)
		if err == nil || errors.Is(err, node.ErrDirLocked) || !strings.Contains(err.Error(), fmt.Sprintf("Config.Bind = %q", bind)) {
			t.Errorf("%s: got %v, want an error with Config.Bind", name, err)
		}
	}
	harness.MustOpen(t, harness.RealConfig(dir))
}

// Open warns about files that silently override dragonboat's settings.
func TestOpen_SettingsFile(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "dragonboat-soft-settings.json", "{}")
	var book harness.Log
	c := harness.RealConfig(t.TempDir())
	c.Logger = book.Logger(hclog.Warn)
	harness.MustOpen(t, c)
	book.Want(t, "dragonboat-soft-settings.json")
}
