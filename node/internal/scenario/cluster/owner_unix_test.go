//go:build integration && unix

package cluster_test

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Whatever an offline tool leaves in a service's directory belongs to the directory's owner. The
// owner is another user only if the test runs as root.
func TestOffline_KeepsTheOwner(t *testing.T) {
	t.Parallel()
	n := openReady(t, t.TempDir())
	file, _ := mustBackup(t, n, nil)
	harness.MustClose(t, n)
	uid, gid := os.Geteuid(), os.Getegid()
	if uid == 0 {
		uid, gid = 65534, 65533
	}
	for _, below := range []string{"", "new/data"} {
		home := t.TempDir()
		must(t, os.Chown(home, uid, gid))
		link := filepath.Join(t.TempDir(), "link")
		must(t, os.Symlink(home, link))
		wantOwner := func(after string) {
			must(t, filepath.Walk(home, func(path string, info fs.FileInfo, err error) error {
				must(t, err)
				if s := info.Sys().(*syscall.Stat_t); int(s.Uid) != uid || int(s.Gid) != gid {
					t.Fatalf("after %s: %s belongs to %d:%d, want %d:%d", after, path, s.Uid, s.Gid, uid, gid)
				}
				return nil
			}))
		}
		dir := filepath.Join(link, below)
		_, err := node.Restore(t.Context(), dir, readers(file), nil)
		must(t, err)
		wantOwner("Restore")
		_, err = node.Salvage(t.Context(), dir, io.Discard)
		must(t, err)
		wantOwner("Salvage")
		harness.WantErr(t, "ForgetPlan", node.ForgetPlan(dir), node.ErrInvalid)
		wantOwner("ForgetPlan")
	}
}
