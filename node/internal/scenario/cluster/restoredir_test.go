//go:build integration

package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// goldenBackup is the path of the golden backup of a file version, without its extension. The
// .backup file never changes, and the .txt file lists its contents.
const goldenBackup = "../../storage/backup/testdata/v1"

func readGolden(t *testing.T, ext string) []byte {
	t.Helper()
	b, err := os.ReadFile(goldenBackup + ext)
	must(t, err)
	return b
}

func openRestored(t *testing.T, dir string) *node.Node {
	t.Helper()
	c := harness.RealConfig(dir)
	c.Shards = 0
	n := harness.MustOpen(t, c)
	must(t, n.Ready(harness.Within(t, time.Minute)))
	return n
}

// The golden backup, which is of a cluster at format 1, restores onto a real disk. The restored
// directory can be salvaged once its node has stopped, and is never overwritten.
func TestRestore_Golden(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), filepath.Join(t.TempDir(), "new", "data")
	file := readGolden(t, ".backup")
	dry, err := node.Restore(ctx, dir, readers(file), &node.RestoreOptions{DryRun: true})
	if _, stat := os.Stat(filepath.Dir(dir)); err != nil || stat == nil || len(dry.Shards[0].Locks) != 2 || dry.Cluster != "" {
		t.Fatalf("dry run: got %+v, %v, want a full report and no directory", dry, err)
	}
	_, err = node.Restore(ctx, dir, readers(file), nil)
	must(t, err)
	n := openRestored(t, dir)
	want := strings.Split(strings.TrimSpace(string(readGolden(t, ".txt"))), "\n")
	wantContents(t, n, want)

	_, err = node.Salvage(ctx, dir, io.Discard)
	harness.WantErr(t, "Salvage of a running node", err, node.ErrDirLocked)
	must(t, n.Close())
	before := tree(t, vfs.Default, dir)
	_, err = node.Restore(ctx, dir, readers(file), nil)
	wantError(t, "Restore into a node's directory", err, node.ErrInvalid, "not empty")
	var salvaged bytes.Buffer
	_, err = node.Salvage(ctx, dir, &salvaged)
	must(t, err)
	if !maps.Equal(before, tree(t, vfs.Default, dir)) {
		t.Error("Restore or Salvage changed the directory")
	}

	second := t.TempDir()
	_, err = node.Salvage(ctx, second, io.Discard)
	wantError(t, "Salvage of an empty directory", err, node.ErrInvalid, "not a node's directory")
	_, err = node.Restore(ctx, second, readers(file, salvaged.Bytes()), nil)
	harness.WantErr(t, "Restore from two clusters", err, node.ErrForeignCluster)
	_, err = node.Restore(ctx, second, readers(salvaged.Bytes()), nil)
	must(t, err)
	wantContents(t, openRestored(t, second), want)
}

// A restore that fails leaves nothing behind, whichever write to the disk fails. One that is killed
// leaves a directory that Open refuses and the next restore replaces.
func TestRestore_LeavesNoHalfMadeDirectory(t *testing.T) {
	file := readGolden(t, ".backup")
	harness.InBubble(t, func(t *testing.T) {
		time.Sleep(time.Hour) // The golden backup was taken in virtual time too.
		wantNothing := func(what string, disk vfs.FS) {
			t.Helper()
			if files := tree(t, disk, "/"); len(files) > 0 {
				t.Errorf("%s left %q", what, slices.Sorted(maps.Keys(files)))
			}
		}
		disk := vfs.NewMem()
		_, err := node.Restore(on(t, disk), "/a/b", readers(file[:len(file)-1]), nil)
		wantError(t, "truncated backup", err, node.ErrBadBackup, "truncated")
		ctx, cancel := context.WithCancel(on(t, disk))
		defer cancel()
		_, err = node.Restore(ctx, "/a/b", readers(file), &node.RestoreOptions{Progress: func(node.BackupProgress) { cancel() }})
		harness.WantErr(t, "cancelled restore", err, context.Canceled)
		altered := bytes.Clone(file)
		_, err = node.Restore(on(t, disk), "/a/b", readers(altered), &node.RestoreOptions{Progress: func(node.BackupProgress) { clear(altered) }})
		harness.WantErr(t, "backup that changes after its verification", err, node.ErrBadBackup)
		wantNothing("a bad or cancelled restore", disk)

		for _, suffix := range []string{"RESTORING", ".sst", "node.json.tmp"} {
			full := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, suffix) {
					return syscall.ENOSPC
				}
				return nil
			}))
			_, err = node.Restore(on(t, full), "/a/b", readers(file), nil)
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("no space for %s: got %v, want that error", suffix, err)
			}
			wantNothing("no space for "+suffix, disk)
		}

		crashable := vfs.NewCrashableMem()
		var killed vfs.FS
		_, err = node.Restore(on(t, crashable), dataDir, readers(file), &node.RestoreOptions{Progress: func(node.BackupProgress) {
			killed = crashable.CrashClone(vfs.CrashCloneCfg{})
		}})
		must(t, err)
		_, err = node.Open(on(t, killed), harness.RealConfig(dataDir))
		wantError(t, "Open after a killed restore", err, node.ErrInvalid, "run the restore again")
		_, err = node.Restore(on(t, killed), dataDir, readers(file), nil)
		must(t, err)
	})
}
