//go:build integration

package admin_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A backup from the API restores. The restored cluster shows its job hold on every page, and an
// operator marks what has run and resumes the rest.
func TestClient_BackupAndJobHold(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	old := httptest.NewServer(admin.Handler(harness.MustOpen(t, harness.RealConfig(t.TempDir())), &admin.Options{Authorize: tokens()}))
	defer old.Close()
	client := &admin.Client{URL: old.URL, Token: rootToken}
	must(client.Put(ctx, admin.Where{}, "k", []byte("v"), nil))
	var file bytes.Buffer
	must(client.Backup(ctx, &file, nil))
	must(node.Restore(ctx, dir, []io.ReadSeeker{bytes.NewReader(file.Bytes())}, nil))

	config := harness.RealConfig(dir)
	config.Bootstrap = 0
	n := harness.MustOpen(t, config)
	check(n.Ready(ctx))
	s, where := serve(t, n, tokens()), admin.Where{Shard: 1}
	if got, want := must(s.Get(ctx, where, "k")), must(n.ShardAt(1).Get(ctx, "k")); got.Mod != want.Mod || got.Mod < 1<<53 || *got.Value != "v" {
		t.Errorf("got %+v, want the restored value at revision %d", got, want.Mod)
	}
	results := map[string]chan string{"billed": make(chan string, 1), "pending": make(chan string, 1)}
	for name, result := range results {
		go func() { // stops once the job is completed
			got, _ := n.ShardAt(1).RunOnce(ctx, name, nil, harness.JobResult("ran"))
			result <- string(got)
		}()
	}
	start := time.Now().Add(-36 * time.Hour)
	go cron.Run(ctx, n, "nightly", cron.Every(24*time.Hour), &cron.Options{Start: start}, func(context.Context, cron.Job) error { return nil })
	for len(must(s.HeldJobs(ctx))) < 2 || len(must(s.Schedules(ctx)).Items) == 0 {
		time.Sleep(20 * time.Millisecond)
	}
	if got := must(s.Status(ctx)); !got.JobsHeld || got.Restored == nil || !strings.Contains(strings.Join(got.Warnings, "\n"), "jobs are held") {
		t.Errorf("got %+v, want the job hold", got)
	}
	s.want("GET ui/nodes", "", 200, "Jobs are held")
	s.want("GET ui/jobs", "", 200, "complete-job?name=billed")
	s.want("POST ui/"+attribute(s.want("GET ui/cron", "", 200, "Mark complete").body, "href", "complete-schedule"), "", 303, "")
	check(s.CompleteSchedule(ctx, "nightly", time.Now().Add(-time.Second)))
	harness.WantErr(t, "complete the job of a schedule", s.CompleteJob(ctx, where, "oarlock/cron/nightly", nil, 0), node.ErrInvalid)
	check(s.CompleteJob(ctx, where, "billed", []byte("marked"), 0))
	check(s.ResumeJobs(ctx))
	if billed, pending := <-results["billed"], <-results["pending"]; billed != "marked" || pending != "ran" {
		t.Errorf("got the results %q and %q, want marked and ran", billed, pending)
	}
	if strings.Contains(s.want("GET ui/overview", "", 200, "").body, "Jobs are held") {
		t.Error("the page still shows the hold")
	}
}

// A backup that fails never looks like a complete download.
func TestClient_BackupFails(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		survivor := c.Owner(1)
		s, ctx := serve(t, c.Node(survivor), tokens()), t.Context()
		if r := s.want("POST ui/backup", "", 200, ""); !strings.Contains(r.header.Get("Content-Disposition"), ".backup") {
			t.Errorf("got the header %v, want a download", r.header)
		}
		if must(s.Status(ctx)).LastBackup.IsZero() {
			t.Error("the status lacks the time of the backup")
		}
		c.Kill(1 - survivor)
		_, err := s.Backup(ctx, io.Discard, nil)
		harness.WantErr(t, "failure before the response", err, node.ErrNoQuorum)
		if info := must(s.Backup(ctx, io.Discard, &admin.BackupOptions{Stale: true})); len(info.Missing) != 1 {
			t.Errorf("stale backup: got %+v, want one missing shard", info)
		}

		for i := range 6 {
			must(s.Put(ctx, admin.Where{Shard: 1}, fmt.Sprint(i), make([]byte, 512<<10), nil))
		}
		resp, err := s.HTTP.Do(s.newRequest(rootToken, "POST v1/backup", ""))
		check(err)
		defer resp.Body.Close()
		if size, err := io.Copy(io.Discard, resp.Body); size == 0 || err == nil {
			t.Errorf("failure during the response: got %d bytes and %v, want a broken download", size, err)
		}
		if got := s.audit.Count("outcome=no_quorum"); got != 2 {
			t.Errorf("got %d audit lines with the cause, want 2", got)
		}
	})
}

// A fullDisk fails after a while, by which time the node has sent a small backup completely.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) {
	time.Sleep(5 * time.Second)
	return 0, io.ErrShortWrite
}

// Only a backup that has arrived counts as the last backup.
func TestClient_BackupNotDelivered(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		wantLast := func(after string, want time.Time) {
			t.Helper()
			time.Sleep(6 * time.Second)
			if got := must(c.Node(0).LastBackup(ctx)); !got.Equal(want) {
				t.Errorf("after %s: got the last backup at %v, want %v", after, got, want)
			}
		}
		for _, size := range []int{10, 500 << 10} {
			must(s.Put(ctx, admin.Where{}, "k", make([]byte, size), nil))
			_, err := s.Backup(ctx, fullDisk{}, nil)
			harness.WantErr(t, "backup to a full disk", err, io.ErrShortWrite)
			wantLast("a failed write", time.Time{})
			resp, err := s.HTTP.Do(s.newRequest(rootToken, "POST v1/backup", ""))
			check(err)
			must(io.CopyN(io.Discard, resp.Body, 10))
			resp.Body.Close()
			wantLast("an abandoned download", time.Time{})
		}
		must(s.Backup(ctx, io.Discard, &admin.BackupOptions{Stale: true}))
		wantLast("a stale backup", time.Time{})
		first := must(s.Backup(ctx, io.Discard, nil))
		wantLast("a complete download", first.Time)

		second := must(s.Backup(ctx, io.Discard, &admin.BackupOptions{Unconfirmed: true}))
		wantLast("an unconfirmed download", first.Time)
		check(s.ConfirmBackup(ctx, second))
		check(s.ConfirmBackup(ctx, first))
		wantLast("confirmations in the wrong order", second.Time)
		first.Cluster, second.Time = "other", time.Now().Add(24*time.Hour)
		harness.WantErr(t, "confirm another cluster's backup", s.ConfirmBackup(ctx, first), node.ErrInvalid)
		harness.WantErr(t, "confirm a future backup", s.ConfirmBackup(ctx, second), node.ErrInvalid)
	})
}
