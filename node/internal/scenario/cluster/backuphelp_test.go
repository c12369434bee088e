//go:build integration

package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// dataDir is the directory of every node of nodetest.
const dataDir = "/data"

// on returns a context that makes Restore and Salvage use the given disk.
func on(t *testing.T, disk vfs.FS) context.Context {
	return env.With(t.Context(), &env.Env{FS: disk, Clock: env.NewVirtual(time.Now())})
}

func readers(files ...[]byte) (rs []io.ReadSeeker) {
	for _, f := range files {
		rs = append(rs, bytes.NewReader(f))
	}
	return rs
}

// mustBackup takes a backup, and checks that Inspect describes it as Backup does.
func mustBackup(t *testing.T, n *node.Node, o *node.BackupOptions) ([]byte, node.BackupInfo) {
	t.Helper()
	var file bytes.Buffer
	info, err := n.Backup(t.Context(), &file, o)
	if err != nil {
		t.Fatal(err)
	}
	wantInfo(t, file.Bytes(), info)
	return file.Bytes(), info
}

func wantInfo(t *testing.T, file []byte, want node.BackupInfo) {
	t.Helper()
	got, err := node.Inspect(bytes.NewReader(file))
	if diff := cmp.Diff(want, got); err != nil || diff != "" || got.Bytes != int64(len(file)) {
		t.Fatalf("Inspect of %d bytes: got error %v and the difference (-written +read):\n%s", len(file), err, diff)
	}
}

// restoreCluster restores the files into the only node of a new cluster, and waits until it is
// ready. The node's disk keeps only what Restore has synced.
func restoreCluster(t *testing.T, o nodetest.Options, files ...[]byte) (*nodetest.Cluster, node.RestoreReport) {
	t.Helper()
	var report node.RestoreReport
	then := o.Env
	o.Replicas = 3
	o.Env = func(i int, e *env.Env) {
		if then != nil {
			then(i, e)
		}
		if report.Cluster != "" {
			return
		}
		var err error
		report, err = node.Restore(on(t, e.FS), dataDir, readers(files...), &node.RestoreOptions{Replicas: 3})
		if err != nil {
			t.Fatal(err)
		}
	}
	c := nodetest.New(t, 1, &o)
	c.Kill(0)
	c.Restart(0)
	c.AwaitReady()
	return c, report
}

// contents returns the records and jobs of all shards, without what a restore changes or drops.
func contents(t *testing.T, n *node.Node) (lines []string) {
	t.Helper()
	for s := range n.Shards() {
		list, err := s.List(t.Context(), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		for r, err := range list.All() {
			if err != nil {
				t.Fatal(err)
			}
			if !r.Ephemeral {
				lines = append(lines, fmt.Sprintf("shard %d record %q = %.20q (%d bytes), created %d, version %d, TTL %v",
					s.ID(), r.Key, r.Value, len(r.Value), r.Create, r.Version, r.TTL))
			}
		}
		for j, err := range s.Jobs(t.Context(), "") {
			if err != nil {
				t.Fatal(err)
			}
			if j.State != node.JobDone {
				j.Token = 0
			}
			lines = append(lines, fmt.Sprintf("shard %d job %q = %q, attempt %d, token %d, completed %v, keep %v",
				s.ID(), j.Name, j.Result, j.Attempt, j.Token, j.Completed.UTC(), j.Keep))
		}
	}
	return lines
}

func wantContents(t *testing.T, n *node.Node, want []string) {
	t.Helper()
	if diff := cmp.Diff(want, contents(t, n)); diff != "" {
		t.Errorf("contents of %s (-want +got):\n%s", n.Name(), diff)
	}
}

// fillPages writes records that need several pages of a backup.
func fillPages(t *testing.T, s *node.Shard) {
	t.Helper()
	for i := range 5 {
		harness.MustPut(t, s, fmt.Sprint("large/", i), strings.Repeat(fmt.Sprint(i), 300<<10))
	}
}

// A hookWriter calls hook once, before the write that passes the offset.
type hookWriter struct {
	bytes.Buffer
	offset int
	hook   func() error
}

func (w *hookWriter) Write(b []byte) (int, error) {
	if hook := w.hook; hook != nil && w.Len()+len(b) > w.offset {
		w.hook = nil
		if err := hook(); err != nil {
			return 0, err
		}
	}
	return w.Buffer.Write(b)
}

// tree returns the content of every file below dir.
func tree(t *testing.T, disk vfs.FS, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, err := disk.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := disk.PathJoin(dir, name)
		if info, err := disk.Stat(path); err == nil && info.IsDir() {
			files[path] = "directory"
			for k, v := range tree(t, disk, path) {
				files[k] = v
			}
			continue
		}
		f, err := disk.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		b, _ := io.ReadAll(f)
		f.Close()
		files[path] = string(b)
	}
	return files
}

func wantError(t *testing.T, what string, err, target error, text string) {
	t.Helper()
	harness.WantErr(t, what, err, target)
	if err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got error %q, want it to contain %q", what, err, text)
	}
}
