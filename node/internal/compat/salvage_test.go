//go:build integration

package compat_test

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
)

// The directories of each release can be salvaged. Any two of them hold every acknowledged write.
func TestGolden_Salvage(t *testing.T) {
	for _, file := range goldenFiles(t, "cluster.zip") {
		t.Run(path.Base(path.Dir(file)), func(t *testing.T) {
			archive, acked := readArchive(t, file)
			dir := t.TempDir()
			must(t, os.CopyFS(dir, archive))
			checkSalvaged(t, acked, salvage(t, filepath.Join(dir, "node-0")), salvage(t, filepath.Join(dir, "node-1")))
		})
	}
}

// salvage returns the path of a backup of a directory, which must have every shard.
func salvage(t *testing.T, dir string) string {
	t.Helper()
	backup, err := os.Create(filepath.Join(t.TempDir(), "backup"))
	must(t, err)
	info, err := node.Salvage(t.Context(), dir, backup)
	if err := errors.Join(err, backup.Close()); err != nil || len(info.Missing) > 0 {
		t.Fatalf("salvage %s: got %+v, %v, want every shard", dir, info, err)
	}
	return backup.Name()
}

// checkSalvaged restores backups that were just salvaged, and checks their records.
func checkSalvaged(t *testing.T, acked acknowledged, backups ...string) {
	salvaged := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(salvaged))
		checkRestored(t, restoreGolden(t, backups...).Node(0), acked)
	})
}
