//go:build integration

package compat_test

import (
	"errors"
	"fmt"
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
			var backups []string
			for i := range goldenNodes - 1 {
				backup, err := os.Create(filepath.Join(dir, fmt.Sprint(i, ".backup")))
				must(t, err)
				info, err := node.Salvage(t.Context(), filepath.Join(dir, fmt.Sprint("node-", i)), backup)
				if err := errors.Join(err, backup.Close()); err != nil || len(info.Missing) > 0 {
					t.Fatalf("salvage node %d: got %+v, %v, want every shard", i, info, err)
				}
				backups = append(backups, backup.Name())
			}
			salvaged := time.Now()
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(salvaged))
				checkRestored(t, restoreGolden(t, backups...).Node(0), acked)
			})
		})
	}
}
