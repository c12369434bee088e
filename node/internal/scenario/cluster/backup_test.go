//go:build integration

package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node without replicas backs up a shard as it was at one instant, however long its writer pauses
// and whichever replica fails meanwhile.
func TestBackup_SlowWriterAndFailingSource(t *testing.T) {
	o := &nodetest.Options{NoReplicas: 1, Secret: bytes.Repeat([]byte("0123456789abcdef"), 2), Config: harness.ShortHistory}
	harness.Run(t, 4, o, func(t *testing.T, c *nodetest.Cluster) {
		client := c.Node(3)
		s := client.ShardAt(1)
		fillPages(t, s)
		if at, err := client.LastBackup(t.Context()); err != nil || !at.IsZero() {
			t.Errorf("LastBackup before any: got %v, %v, want zero", at, err)
		}
		lock := harness.MustLock(t, s, "held")

		var progress []node.BackupProgress
		w := &hookWriter{offset: 400 << 10, hook: func() error {
			harness.PutMany(t, s, 150, "later")
			time.Sleep(20 * time.Second) // The history of the backup's revision is compacted.
			return nil
		}}
		info, err := client.Backup(t.Context(), w, &node.BackupOptions{Progress: func(p node.BackupProgress) { progress = append(progress, p) }})
		if err != nil {
			t.Fatal(err)
		}
		wantInfo(t, w.Bytes(), info)
		if got := info.Shards[0]; got.Records != 5 || got.Locks != 1 || lock.Check() != nil {
			t.Errorf("got %+v and lock state %v, want the 5 records from before the pause and a held lock", got, lock.Check())
		}
		if want := (node.BackupProgress{ShardsDone: 1, Shards: 1, Bytes: info.Bytes}); progress[0].ShardsDone != 0 || progress[len(progress)-1] != want {
			t.Errorf("progress: got %+v, want a report within the shard and at last %+v", progress, want)
		}
		if at, err := c.Node(0).LastBackup(t.Context()); err != nil || !at.Equal(info.Time) {
			t.Errorf("LastBackup on another node: got %v, %v, want %v", at, err, info.Time)
		}

		source := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.ID() == info.Shards[0].Node })
		w = &hookWriter{offset: 400 << 10, hook: func() error { c.Kill(source); return nil }}
		again, err := client.Backup(t.Context(), w, nil)
		if err != nil || again.Shards[0].Node == info.Shards[0].Node {
			t.Fatalf("backup whose source is killed: got %+v, %v, want a copy from another node", again, err)
		}
		wantInfo(t, w.Bytes(), again)
		restored, _ := restoreCluster(t, nodetest.Options{}, w.Bytes())
		wantContents(t, restored.Node(0), contents(t, client))
	})
}

// A backup that cannot finish says why and leaves output that is rejected. A hanging writer does
// not keep the node from closing.
func TestBackup_Interrupted(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		fillPages(t, n.ShardAt(1))
		_, err := n.Backup(t.Context(), nil, nil)
		harness.WantErr(t, "nil writer", err, node.ErrInvalid)

		errFull := errors.New("the bucket is full")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, x := range []struct {
			ctx  context.Context
			hook func() error
			want error
		}{
			{t.Context(), func() error { return errFull }, errFull},
			{ctx, func() error { cancel(); return nil }, context.Canceled},
			{t.Context(), func() error { return n.Close() }, node.ErrClosed},
		} {
			if at, err := n.LastBackup(t.Context()); err != nil || !at.IsZero() {
				t.Errorf("LastBackup after failures only: got %v, %v, want zero", at, err)
			}
			w := &hookWriter{offset: 400 << 10, hook: x.hook}
			_, err := n.Backup(x.ctx, w, nil)
			harness.WantErr(t, "Backup", err, x.want)
			_, err = node.Inspect(w)
			wantError(t, "Inspect", err, node.ErrBadBackup, "truncated")
		}
	})
}

// After a power failure, one disk that was caught up has every acknowledged write, although its
// state lags and it never learned of the last commit. A disk that was behind loses the comparison.
// Without a quorum, only a stale backup works.
func TestSalvage_LostQuorum(t *testing.T) {
	var beforeStart func(vfs.FS)
	o := &nodetest.Options{Shards: 2, Env: func(_ int, e *env.Env) {
		if beforeStart != nil {
			beforeStart(e.FS)
		}
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		leader := c.Owner(1)
		behind, survivor := (leader+1)%3, (leader+2)%3
		s := c.Node(leader).ShardAt(1)
		harness.MustPut(t, s, "early", "1")
		early, _ := mustBackup(t, c.Node(behind), nil)
		c.Kill(behind)
		c.AwaitReady()
		for i := range 20 {
			harness.MustPut(t, c.Node(leader).ShardAt(1+i%2), fmt.Sprint("late/", i), "2")
		}
		want := contents(t, c.Node(leader))
		harness.MustRun(t, s, "billing", nil)
		c.Kill(leader)
		c.Kill(survivor)

		salvage := func(i int) []byte {
			var file bytes.Buffer
			beforeStart = func(disk vfs.FS) {
				before := tree(t, disk, dataDir)
				info, err := node.Salvage(on(t, disk), dataDir, &file)
				if err != nil || len(info.Warnings)+len(info.Missing) > 0 || info.Format != fsm.Version {
					t.Fatalf("salvage node %d: got %+v, %v, want all shards at the current format", i, info, err)
				}
				wantInfo(t, file.Bytes(), info)
				if !maps.Equal(before, tree(t, disk, dataDir)) {
					t.Errorf("salvage changed the directory of node %d", i)
				}
			}
			c.Restart(i)
			beforeStart = nil
			return file.Bytes()
		}
		old := salvage(behind)
		_, err := c.Node(behind).Backup(t.Context(), io.Discard, nil)
		wantError(t, "Backup without a quorum", err, node.ErrNoQuorum, "shard 1")
		stale, info := mustBackup(t, c.Node(behind), &node.BackupOptions{Stale: true})
		if info.Source != node.BackupStale || len(info.Shards) != 2 {
			t.Errorf("stale backup: got %+v, want both shards", info)
		}
		c.Kill(behind)
		newest := salvage(survivor)
		c.Kill(survivor)

		restored, report := restoreCluster(t, nodetest.Options{Shards: 2}, early, old, newest, stale)
		for _, sh := range report.Shards {
			if sh.From != 2 {
				t.Errorf("shard %d: got backup %d, want the survivor's, 2", sh.Shard, sh.From)
			}
		}
		n := restored.Node(0)
		_, err = n.ShardAt(1).RunOnce(harness.Within(t, time.Second), "billing", nil, harness.JobResult("again"))
		harness.WantErr(t, "the last acknowledged job", err, node.ErrAlreadyDone)
		if err := n.ShardAt(1).ForgetJob(t.Context(), "billing"); err != nil {
			t.Fatal(err)
		}
		wantContents(t, n, want)
	})
}

// The uncommitted tail of a deposed leader loses against the log of a newer term.
func TestSalvage_DeposedLeader(t *testing.T) {
	files := make([][]byte, 3)
	salvaging := false
	o := &nodetest.Options{Env: func(i int, e *env.Env) {
		if salvaging {
			var file bytes.Buffer
			if _, err := node.Salvage(on(t, e.FS), dataDir, &file); err != nil {
				t.Fatal(err)
			}
			files[i] = file.Bytes()
		}
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		deposed := c.Owner(1)
		other := (deposed + 1) % 3
		s := c.Node(deposed).ShardAt(1)
		harness.MustPut(t, s, "k", "first")
		c.Isolate(deposed)
		for range 3 {
			_, err := s.Put(harness.Within(t, 100*time.Millisecond), "k", []byte("never committed"), nil)
			if err == nil {
				t.Fatal("a partitioned owner committed a write")
			}
		}
		harness.MustPut(t, c.Node(other).ShardAt(1), "k", "acknowledged")
		owner := c.Owner(1)
		want := contents(t, c.Node(owner))
		salvaging = true
		for _, i := range []int{deposed, owner} {
			c.Kill(i)
			c.Restart(i)
		}
		restored, report := restoreCluster(t, nodetest.Options{}, files[deposed], files[owner])
		if old, _ := node.Inspect(bytes.NewReader(files[deposed])); old.Shards[0].Term >= report.Shards[0].Copy.Term {
			t.Errorf("got the deposed leader's copy %+v, want a term below that of %+v", old.Shards[0], report.Shards[0].Copy)
		}
		wantContents(t, restored.Node(0), want)
	})
}
