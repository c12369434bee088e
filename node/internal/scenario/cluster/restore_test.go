//go:build integration

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A restored node has the records and jobs, drops what belonged to sessions, and passes its state
// on to the nodes that join it.
func TestRestore_KeepsDataAndGrows(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, old := t.Context(), c.Node(0)
		s := old.ShardAt(1)
		harness.MustPut(t, s, "k", "1")
		harness.MustPut(t, s, "k", "2")
		harness.MustPut(t, old.ShardAt(2), "empty", "")
		harness.MustRun(t, s, "done", &node.JobOptions{Keep: time.Hour})
		s.RunOnce(ctx, "failed", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, errors.New("no") })
		lock := harness.MustLock(t, s, "lock")
		if _, err := s.Put(ctx, "ephemeral", nil, &node.PutOptions{Ephemeral: true}); err != nil {
			t.Fatal(err)
		}
		lasting := contents(t, old)
		if _, err := s.Put(ctx, "timed", nil, &node.PutOptions{TTL: 20 * time.Second}); err != nil {
			t.Fatal(err)
		}
		want := contents(t, old)
		file, _ := mustBackup(t, old, nil)
		c.Close(0)

		r, report := restoreCluster(t, nodetest.Options{Shards: 2, Env: harness.ShortLogs}, file)
		n, first := r.Node(0), report.Shards[0]
		wantContents(t, n, want)
		if st := n.Status(); st.Cluster != report.Cluster || st.ID != report.Node || st.Cluster == report.FromCluster || st.Restored.Base != report.Base {
			t.Errorf("got status %+v, want the new cluster of %+v", st, report)
		}
		if len(first.Sessions) != 1 || first.Sessions[0].Node != old.ID() {
			t.Fatalf("dropped sessions: got %+v, want one of node %s", first.Sessions, old.ID())
		}
		got := []any{first.Locks, first.EphemeralKeys, first.UnfinishedJobs}
		dropped := []any{[]node.DroppedLock{{Kind: "lock", Name: "lock", Token: lock.Token(), Session: first.Sessions[0].ID}}, []string{"ephemeral"}, []string{"failed"}}
		if diff := cmp.Diff(dropped, got); diff != "" {
			t.Errorf("report (-want +got):\n%s", diff)
		}
		if _, err := n.ShardAt(1).TryLock(ctx, "lock", nil); err != nil || harness.Has(t, n.ShardAt(1), "ephemeral") {
			t.Errorf("got error %v, want the old lock and the ephemeral key to be gone", err)
		}

		r.Add(nil)
		r.Add(nil)
		harness.AwaitReplicated(r)
		r.AwaitSettled()
		r.Kill(0)
		r.AwaitReady()
		wantContents(t, r.Node(1), lasting) // The TTL has expired meanwhile.
		if !r.Node(1).JobsHeld() {
			t.Error("a node that joined does not hold jobs")
		}
		r.Restart(0) // Its log now has snapshots of its own.
		r.AwaitReady()
	})
}

// Tokens, revisions and IDs rise from each cluster to the next, whichever backup is restored. What
// clients have stored of an earlier cluster is refused.
func TestRestore_NumbersNeverGoBack(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		var (
			token node.Token
			id    int64
			mods  []node.Revision
		)
		use := func(what string, n *node.Node) {
			t.Helper()
			s := n.ShardAt(1)
			refused := func() {
				for _, mod := range mods {
					_, err := s.CompareAndSwap(ctx, "k", mod, nil, nil)
					harness.WantErr(t, fmt.Sprint(what, ": CompareAndSwap at ", mod), err, node.ErrConflict)
					err = harness.FirstErr(s.Watch(harness.Within(t, time.Second), "", &node.WatchOptions{From: mod + 1}))
					harness.WantErr(t, fmt.Sprint(what, ": Watch after ", mod), err, node.ErrCompacted)
				}
			}
			refused()
			var written []node.Revision
			for range 3 {
				written = append(written, harness.MustPut(t, s, "k", what))
				refused()
			}
			lock := harness.MustLock(t, s, "lock")
			g, _ := ids.New(n, "orders", nil)
			next, err := g.Next(ctx)
			if err != nil || next <= id || lock.Token() <= token || len(mods) > 0 && written[0] <= slices.Max(mods) {
				t.Errorf("%s: got ID %d (%v), token %d and revision %d, want more than %d, %d and %v", what, next, err, lock.Token(), written[0], id, token, mods)
			}
			token, id, mods = lock.Token(), next, append(mods, written...)
		}
		before := harness.MustPut(t, c.Node(0).ShardAt(1), "k", "backed up")
		original, _ := mustBackup(t, c.Node(0), nil)
		use("old cluster", c.Node(0))
		mods = append(mods, before)

		first, _ := restoreCluster(t, nodetest.Options{}, original)
		ofRestored, _ := mustBackup(t, first.Node(0), nil)
		use("first restore", first.Node(0))
		for i, file := range [][]byte{original, ofRestored, original} {
			r, _ := restoreCluster(t, nodetest.Options{}, file)
			use(fmt.Sprint("restore ", i+2), r.Node(0))
			if i == 0 {
				g, _ := ids.New(r.Node(0), "invoices", &ids.Options{NoJump: true, Min: 500})
				if got, err := g.Next(ctx); got != 500 {
					t.Errorf("ID with NoJump: got %d, %v, want 500", got, err)
				}
			}
			r.Close(0)
		}
	})
}

// A restored cluster runs no job, on any node and after any restart, until jobs are resumed. A job
// that was marked complete never runs.
func TestRestore_HoldsJobs(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		if err := c.Node(0).ResumeJobs(ctx); err != nil || c.Node(0).JobsHeld() {
			t.Errorf("a cluster that was never restored: got error %v and held %v, want neither", err, c.Node(0).JobsHeld())
		}
		c.Node(0).ShardAt(1).RunOnce(ctx, "bill/monday", nil, harness.JobResult("monday"))
		file, _ := mustBackup(t, c.Node(0), nil)
		c.Close(0)
		var log harness.Log
		r, _ := restoreCluster(t, nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }}, file)

		// The client asks before it has joined and knows of the hold.
		client := r.Node(r.Add(func(c *node.Config) { c.NoReplicas = true }))
		results := make([]string, 3)
		var calls sync.WaitGroup
		for i, day := range []string{"monday", "tuesday", "wednesday"} {
			calls.Go(func() {
				result, err := client.ShardAt(1).RunOnce(ctx, "bill/"+day, nil, harness.JobResult("ran"))
				results[i] = fmt.Sprint(string(result), " ", errors.Is(err, node.ErrAlreadyDone))
			})
		}
		time.Sleep(70 * time.Second)
		want := []node.HeldJob{{Shard: 1, Name: "bill/tuesday", Waiters: 1}, {Shard: 1, Name: "bill/wednesday", Waiters: 1}}
		if diff := cmp.Diff(want, client.HeldJobs()); diff != "" || !client.Status().JobsHeld {
			t.Errorf("held jobs (-want +got):\n%s", diff)
		}
		if got := log.Count("JOBS ARE HELD"); got < 4 {
			t.Errorf("got %d reminders, want two from each node", got)
		}
		s := r.Node(0).ShardAt(1)
		_, err := s.RunOnce(ctx, "other", &node.JobOptions{Wait: time.Second}, harness.JobResult("ran"))
		harness.WantErr(t, "RunOnce with Wait", err, node.ErrJobsHeld)
		_, err = s.RunOnce(harness.Within(t, time.Second), "other", nil, harness.JobResult("ran"))
		harness.WantErr(t, "RunOnce with a deadline", err, node.ErrJobsHeld)

		harness.WantErr(t, "CompleteJob", s.CompleteJob(ctx, "bill/tuesday", []byte("marked"), 0), nil)
		harness.WantErr(t, "CompleteJob again", s.CompleteJob(ctx, "bill/tuesday", nil, 0), node.ErrAlreadyDone)
		r.Await("the waiter of the marked job to return", func() bool { return len(client.HeldJobs()) == 1 })
		harness.WantErr(t, "ResumeJobs", r.Node(0).ResumeJobs(ctx), nil)
		calls.Wait()
		if diff := cmp.Diff([]string{"monday true", "marked true", "ran false"}, results); diff != "" {
			t.Errorf("results and whether they were on record (-want +got):\n%s", diff)
		}
		s.RunOnce(ctx, "running", nil, func(context.Context, *node.Run) ([]byte, error) {
			harness.WantErr(t, "CompleteJob of a running job", s.CompleteJob(ctx, "running", nil, 0), node.ErrHeld)
			return nil, nil
		})
		r.Kill(0)
		r.Restart(0)
		if r.Node(0).JobsHeld() {
			t.Error("jobs are held again after a restart")
		}
	})
}

// The hold covers cron, due times can be marked complete, and old service instances are gone.
func TestRestore_CronAndDiscovery(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		start := time.Now().Truncate(time.Minute)
		var (
			mu   sync.Mutex
			runs []string
		)
		schedule := func(n *node.Node) (stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() {
				cron.Run(ctx, n, "bill", cron.Every(time.Minute), &cron.Options{Start: start}, func(_ context.Context, j cron.Job) error {
					mu.Lock()
					defer mu.Unlock()
					runs = append(runs, fmt.Sprint(j.Prev.Sub(start), "-", j.Due.Sub(start)))
					return nil
				})
			})
			return func() { cancel(); wg.Wait() }
		}
		until := func(d time.Duration) { time.Sleep(time.Until(start.Add(d + 15*time.Second))) }
		var registered sync.WaitGroup
		defer registered.Wait()
		old := c.Node(0)
		registered.Go(func() {
			discovery.Register(t.Context(), old, discovery.Service{Name: "api", Addr: "127.0.0.1:80"}, nil)
		})
		stop := schedule(c.Node(0))
		until(time.Minute)
		file, _ := mustBackup(t, c.Node(0), nil)
		until(3 * time.Minute)
		stop()
		c.Close(0)

		r, report := restoreCluster(t, nodetest.Options{}, file)
		ctx, n := t.Context(), r.Node(0)
		dropped := report.Shards[0].EphemeralKeys
		at := slices.IndexFunc(dropped, func(key string) bool { return strings.Contains(key, "api") })
		if at < 0 || harness.Has(t, n.ShardAt(1), dropped[at]) {
			t.Errorf("got the dropped keys %q, want the instance of api to be listed and gone", dropped)
		}
		stop = schedule(n)
		until(4 * time.Minute)
		if st, err := cron.Get(ctx, n, "bill"); err != nil || !st.Held || st.Completed != 1 {
			t.Errorf("got %+v, %v, want a held schedule with one completed run", st, err)
		}
		harness.WantErr(t, "Complete in the future", cron.Complete(ctx, n, "bill", time.Now().Add(time.Minute)), node.ErrInvalid)
		harness.WantErr(t, "Complete", cron.Complete(ctx, n, "bill", start.Add(200*time.Second)), nil)
		harness.WantErr(t, "ResumeJobs", n.ResumeJobs(ctx), nil)
		until(4*time.Minute + 10*time.Second)
		stop()
		if diff := cmp.Diff([]string{"0s-1m0s", "1m0s-2m0s", "2m0s-3m0s", "3m0s-4m0s"}, runs); diff != "" {
			t.Errorf("billed periods (-want +got):\n%s", diff)
		}
	})
}
