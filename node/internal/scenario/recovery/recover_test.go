//go:build integration

package recovery_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// Tasks run again within 15 s, the shards regain their replicas, and the other shards notice nothing.
func TestRecover_OthersKeepServing(t *testing.T) {
	run(t, max(5, harness.Scale(5, 12)), &nodetest.Options{Shards: max(4, harness.Scale(4, 16)), Config: ephemeral}, func(t *testing.T, c *outage) {
		const keys = 3 * 24
		var running atomic.Int32
		for _, n := range c.Nodes() {
			workers, err := pool.Open(t.Context(), n, "workers", 16)
			c.must(err)
			for name, o := range map[string]*task.Options{"shards": nil, "pool": {Pool: workers}, "keys": {PerKey: true}} {
				set, err := task.Open[int](t.Context(), n, name, o)
				c.must(err)
				c.background(func(ctx context.Context) {
					_ = set.Run(ctx, func(ctx context.Context, _ *task.Task[int]) error {
						running.Add(1)
						defer running.Add(-1)
						<-ctx.Done()
						return nil
					})
				})
				for k := 0; k < keys/3 && n == c.node(); k++ {
					c.must(set.Put(t.Context(), fmt.Sprint(k), k))
				}
			}
		}
		c.Await("all tasks", func() bool { return running.Load() == keys })
		c.AwaitSettled()
		c.choose()
		c.kill(c.pair...)
		plan := c.plan(nil)
		var locks []*node.Lock
		for s := range c.node().Shards() {
			if !slices.ContainsFunc(plan.Shards, func(x node.ShardRecovery) bool { return x.Shard == s.ID() }) {
				locks = append(locks, harness.MustLock(t, s, "lock"))
				c.background(func(ctx context.Context) { keepRunningJobs(ctx, t, s) })
			}
		}
		if len(plan.Remove) != 2 || len(locks) == 0 || running.Load() == keys {
			t.Fatalf("got %+v and %d tasks, want two nodes and some of the shards", plan, running.Load())
		}
		began := time.Now()
		c.must(c.Node(c.others[0]).Recover(t.Context(), plan.Confirmation, nil))
		c.Await("all tasks", func() bool { return running.Load() == keys })
		t.Logf("the tasks of %d shards ran after %v", len(plan.Shards), time.Since(began))
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("the tasks ran after %v, want at most 15 s", took)
		}
		harness.AwaitReplicated(c.Cluster)
		c.wantRecord("k")
		for _, l := range locks {
			harness.WantErr(t, "a lock of another shard", l.Check(), nil)
		}
	})
}

func keepRunningJobs(ctx context.Context, t *testing.T, s *node.Shard) {
	for k := 0; syncx.Sleep(ctx, time.Second); k++ {
		if _, err := s.RunOnce(harness.Within(t, 3*time.Second), fmt.Sprint(k), nil, harness.JobResult("")); err != nil && ctx.Err() == nil {
			t.Errorf("a job of shard %d: %v", s.ID(), err)
		}
	}
}

// A shard continues with the tail of its log, waits out the holds that it knows, and survives a restart.
func TestRecover_KeepsState(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		const ttl = 30 * time.Second
		held := harness.LockFor(t, c.Node(c.pair[0]).ShardAt(1), "lock", ttl)
		c.writeTail("tail")
		time.Sleep(8 * time.Second)
		c.recover(nil)
		next, err := c.shard().Lock(harness.Within(t, 2*ttl), "lock", nil)
		c.must(err)
		if held.Check() == nil {
			t.Errorf("got token %d while the former holder trusts its lock", next.Token())
		}
		c.kill(c.pair...)
		c.Disk(c.survivor).LoseUnsynced(true)
		c.Kill(c.survivor)
		c.Restart(c.survivor)
		c.wantRecord("tail")
	})
}

// Tokens, revisions and IDs exceed even those that the survivor never saw, and a watch lists again.
func TestRecover_NumbersRise(t *testing.T) {
	run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *outage) {
		client := c.Node(3)
		generator, err := ids.New(client, "orders", &ids.Options{Block: 1})
		c.must(err)
		highest := map[string]uint64{}
		wantRise := func(kind string, number uint64) {
			if number <= highest[kind] {
				t.Fatalf("a number fell: got the %s %d after %d", kind, number, highest[kind])
			}
			highest[kind] = number
		}
		// The revision comes first, because the generator's read would only time out after a fall.
		takeNumbers := func() {
			wantRise("revision", uint64(harness.MustPut(t, client.ShardAt(1), "late", "v")))
			id, err := generator.Next(t.Context())
			c.must(err)
			wantRise("ID", uint64(id))
			wantRise("token", uint64(harness.MustLock(t, client.ShardAt(1), fmt.Sprint(id)).Token()))
		}
		var listings atomic.Int32
		c.background(func(ctx context.Context) {
			for e := range client.ShardAt(1).Watch(ctx, "", &node.WatchOptions{Initial: true, Relist: true}) {
				if e.Type == node.EventSynced {
					listings.Add(1)
				}
			}
		})
		c.kill(c.survivor)
		for range 20 {
			takeNumbers()
		}
		c.kill(c.pair...)
		c.Restart(c.survivor)
		time.Sleep(5 * time.Second)
		plan, err := client.PlanRecovery(t.Context(), nil)
		c.must(err)
		c.must(client.Recover(t.Context(), plan.Confirmation, nil))
		takeNumbers()
		c.Await("a second listing", func() bool { return listings.Load() == 2 })
	})
}

// Each recovery holds jobs and the search for alarms, and a restore prefers the later group's backup.
func TestRecover_HoldsJobsEachTime(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		harness.MustRun(t, c.shard(), "done", nil)
		var backups []io.ReadSeeker
		for _, job := range []string{"first", "second"} {
			backups = append(backups, c.backup())
			c.kill(c.pair...)
			c.recover(nil)
			_, err := c.shard().RunOnce(t.Context(), job, &node.JobOptions{Wait: time.Second}, harness.JobResult(""))
			harness.WantErr(t, "a new job", err, node.ErrJobsHeld)
			_, err = c.shard().RunOnce(t.Context(), "done", nil, harness.JobResult(""))
			harness.WantErr(t, "a completed job", err, node.ErrAlreadyDone)
			harness.WantErr(t, "the search for alarms", c.searchAlarms(), node.ErrOverloaded)
			c.must(c.shard().CompleteJob(t.Context(), job+" by hand", nil, 0))
			c.must(c.node().ResumeJobs(t.Context()))
			harness.MustRun(t, c.shard(), job, nil)
			c.must(c.searchAlarms())
			if job == "first" {
				for range 2 {
					c.Add(func(cfg *node.Config) { cfg.Join = []string{c.Addr(c.survivor)} })
				}
				began := time.Now()
				harness.AwaitReplicated(c.Cluster)
				if took := time.Since(began); took > 15*time.Second {
					t.Errorf("new nodes got their replicas after %v, want at most 15 s", took)
				}
				c.AwaitSettled()
				c.choose()
			}
		}
		backups = append(backups, c.backup())
		c.Kill(c.survivor)
		c.Wipe(c.survivor)
		if report := c.Restore(c.survivor, backups...); report.Shards[0].From != 2 {
			t.Errorf("restore: got %+v, want the last backup", report)
		}
	})
}

func (c *outage) searchAlarms() error {
	keys := keyspace.SpaceOf("kind")
	_, err := c.shard().List(c.t.Context(), "", &node.ListOptions{From: keys.Wake(keyspace.Wake{At: 1}), To: keys.Wake(keyspace.Wake{At: 2})})
	return err
}

func (c *outage) backup() io.ReadSeeker {
	var file bytes.Buffer
	_, err := c.node().Backup(c.t.Context(), &file, nil)
	c.must(err)
	return bytes.NewReader(file.Bytes())
}

// The owner holds a job whose caller had passed its own check before the recovery.
func TestRecover_OwnerHoldsJobs(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.kill(c.pair...)
		var ran atomic.Bool
		c.background(func(ctx context.Context) {
			_, err := c.shard().RunOnce(ctx, "billing", nil, harness.JobResult(""))
			ran.Store(err == nil)
		})
		c.recover(nil)
		time.Sleep(5 * time.Second)
		if ran.Load() {
			t.Fatal("a job ran before jobs were resumed")
		}
		c.must(c.node().ResumeJobs(t.Context()))
		c.Await("the job", ran.Load)
	})
}

// A shard without a copy needs a backup or a flag. The calls go through the admin API.
func TestRecover_WithoutCopy(t *testing.T) {
	for _, from := range []string{"backup", "empty"} {
		t.Run(from, func(t *testing.T) {
			run(t, 5, nil, func(t *testing.T, c *outage) {
				o := &node.RecoveryOptions{AllowEmpty: true}
				if from == "backup" {
					o = &node.RecoveryOptions{Backup: c.backup()}
				}
				c.kill(c.Replicas(1)...)
				c.survivor = c.others[0]
				client := c.adminClient()
				_, err := client.PlanRecovery(t.Context(), nil)
				harness.WantErr(t, "no options", err, node.ErrInvalid)
				if _, err := client.PlanRecovery(t.Context(), &node.RecoveryOptions{Backup: strings.NewReader("junk")}); !errors.Is(err, node.ErrInvalid) {
					t.Errorf("got %v, want an error about the backup", err)
				}
				plan, err := client.PlanRecovery(t.Context(), o)
				c.must(err)
				c.must(client.Recover(t.Context(), plan.Confirmation, o))
				got := plan.Shards[len(plan.Shards)-1].From
				if has := harness.Has(t, c.shard(), "k"); got != from || has != (from == "backup") {
					t.Errorf("got the origin %s and a record: %v, want %s", got, has, from)
				}
			})
		})
	}
}

func (c *outage) adminClient() *admin.Client {
	operator := func(*http.Request) (admin.Access, error) {
		return admin.Access{Permissions: []admin.Permission{admin.PermOperate}}, nil
	}
	h := admin.Handler(c.node(), &admin.Options{Authorize: operator, NoGraphs: true, Audit: slog.New(slog.DiscardHandler)})
	return &admin.Client{URL: "http://node", HTTP: &http.Client{Transport: inMemory{h}}}
}

type inMemory struct{ http.Handler }

func (h inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

// A node that has missed the recovery can resume the jobs.
func TestRecover_ResumeOnUninformedNode(t *testing.T) {
	run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *outage) {
		c.kill(c.pair...)
		plan := c.plan(nil)
		c.Reject(3, c.survivor)
		c.must(c.node().Recover(t.Context(), plan.Confirmation, nil))
		c.Heal()
		c.must(c.Node(3).ResumeJobs(t.Context()))
		harness.MustRun(t, c.shard(), "job", nil)
	})
}

// Record TTLs, lock-delays and ephemeral records do not end early, and do end.
func TestRecover_KeepsTimers(t *testing.T) {
	const ttl = 20 * time.Second
	run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *outage) {
		lost := c.Node(c.pair[0]).ShardAt(1)
		for key, o := range map[string]*node.PutOptions{"timed": {TTL: 2 * ttl}, "ephemeral": {Ephemeral: true}} {
			_, err := lost.Put(t.Context(), key, nil, o)
			c.must(err)
		}
		_, err := lost.Lock(t.Context(), "delayed", &node.LockOptions{Grace: ttl})
		c.must(err)
		c.kill(c.pair...)
		c.recover(nil)
		began := time.Now()
		time.Sleep(ttl - time.Second)
		if !harness.Has(t, c.shard(), "timed") || !harness.Has(t, c.shard(), "ephemeral") {
			t.Error("a record has ended early")
		}
		if took := harness.FreeAfter(t, c.Cluster, c.shard(), "delayed", began); took < 2*ttl {
			t.Errorf("got the lock after %v, want its TTL and its lock-delay", took)
		}
		time.Sleep(5 * time.Second)
		if harness.Has(t, c.shard(), "timed") || harness.Has(t, c.shard(), "ephemeral") {
			t.Error("a record has not ended")
		}
	})
}
