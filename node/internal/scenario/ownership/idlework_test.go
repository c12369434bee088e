//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// workWarnings returns the warnings of a node, except those about a shortage of replicas.
func workWarnings(t *testing.T, n *node.Node) (node.Health, []string) {
	t.Helper()
	h, err := n.Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return h, slices.DeleteFunc(h.Warnings, func(w string) bool { return strings.Contains(w, "have fewer than") })
}

// wantWorkWarnings checks that every node is healthy, passes its probes, and has exactly one warning with
// each of the texts.
func wantWorkWarnings(t *testing.T, c *nodetest.Cluster, when string, want ...string) {
	t.Helper()
	for _, n := range c.Nodes() {
		h, got := workWarnings(t, n)
		if h.Verdict != node.VerdictHealthy || !slices.EqualFunc(got, want, strings.Contains) {
			t.Errorf("%s, %s: got %s with %q, want healthy with %q", when, n.Name(), h.Verdict, got, want)
		}
		for _, path := range []string{"/livez", "/readyz", "/startupz"} {
			harness.WantStatus(t, when, n, path, http.StatusOK)
		}
	}
}

// stayQuiet checks for some time that no node warns.
func stayQuiet(t *testing.T, c *nodetest.Cluster, when string, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(2 * time.Second) {
		for _, n := range c.Nodes() {
			if _, got := workWarnings(t, n); len(got) > 0 {
				t.Fatalf("%s, %s: got the warnings %q, want none", when, n.Name(), got)
			}
		}
	}
}

// Shards without a callback are reported a minute after the first call of Own, and until a worker has them.
func TestNode_Health_OwnOnlyWithoutReplicas(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		const warning = "no callback of Own has run for a minute on 2 of 2 shards (1, 2), because only nodes that drain or have NoReplicas call Own: call Own on nodes with replicas"
		// A handler of calls attracts shards as Own does. It neither causes the warning nor hides it.
		for _, n := range c.Nodes() {
			remove, err := call.Method[string, string]{Name: "echo"}.Handle(n, func(_ context.Context, _, s string) (string, error) { return s, nil })
			if err != nil {
				t.Fatal(err)
			}
			defer remove()
		}
		stayQuiet(t, c, "without Own", 70*time.Second)

		counter := harness.NewOwnCounter()
		stopClient := counter.Own(t, c, 1, 0)
		stayQuiet(t, c, "in the first minute of Own", 55*time.Second)
		time.Sleep(10 * time.Second)
		wantWorkWarnings(t, c, "after a minute of Own", warning)
		h, _ := workWarnings(t, c.Node(1))
		for _, s := range h.Shards {
			if want := s.Shard > 0; s.Unattended != want {
				t.Errorf("shard %d: got Unattended %v, want %v", s.Shard, s.Unattended, want)
			}
		}

		stopWorker := counter.Own(t, c, 0, 0)
		time.Sleep(time.Second)
		stayQuiet(t, c, "with a worker", 10*time.Second)
		stopWorker()
		stayQuiet(t, c, "in the first minute without the worker", 55*time.Second)
		time.Sleep(10 * time.Second)
		wantWorkWarnings(t, c, "after a minute without the worker", warning)

		stopClient()
		time.Sleep(3 * time.Second)
		wantWorkWarnings(t, c, "after the last Own")
	})
}

// A shard that waits for a slot is reported. A shard whose callback has returned nil is not.
func TestNode_Health_ShardWaitsForSlot(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 3, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		go c.Node(0).Own(t.Context(), &node.OwnOptions{Max: 1}, func(ctx context.Context, o node.Ownership) error { // Stops with the test.
			if o.Shard().ID() > 1 {
				<-ctx.Done()
			}
			return nil
		})
		time.Sleep(65 * time.Second)
		wantWorkWarnings(t, c, "with one slot", "on 1 of 3 shards (3), because their owners have no free slot: raise OwnOptions.Max")
	})
}

// A worker whose disk is too full for replicas leaves a shard to an owner without Own.
func TestNode_Health_OwnerDoesNotCallOwn(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		worker := c.Add(nil)
		c.Disk(worker).Low(true)
		time.Sleep(30 * time.Second)
		defer harness.NewOwnCounter().Own(t, c, worker, 0)()
		time.Sleep(65 * time.Second)
		const want = "on 1 of 1 shards (1), because their owners do not call Own"
		if _, got := workWarnings(t, c.Node(0)); !slices.ContainsFunc(got, func(w string) bool { return strings.Contains(w, want) }) {
			t.Errorf("got the warnings %q, want one with %q", got, want)
		}
	})
}

// Call handlers and task sets attract shards as Own does. The warning names them, and does not blame the workers.
func TestNode_Health_OtherWorkAttractsShards(t *testing.T) {
	for feature, use := range map[string]func(*testing.T, *node.Node){
		"call handler": func(t *testing.T, n *node.Node) {
			_, err := call.Method[string, string]{Name: "echo"}.Handle(n, func(_ context.Context, _, s string) (string, error) { return s, nil })
			harness.WantErr(t, "handle calls", err, nil)
		},
		"task set": func(t *testing.T, n *node.Node) {
			set, err := task.Open[int](t.Context(), n, "set", nil)
			harness.WantErr(t, "open the set", err, nil)
			go set.Run(t.Context(), func(context.Context, *task.Task[int]) error { return nil }) // Stops with the test.
		},
	} {
		t.Run(feature, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
				for _, n := range c.Nodes() {
					use(t, n)
				}
				counter := harness.NewOwnCounter()
				for i := range 2 {
					defer counter.Own(t, c, i, 0)()
				}
				time.Sleep(70 * time.Second)
				_, got := workWarnings(t, c.Node(0))
				if len(got) != 1 || !strings.Contains(got[0], feature) || strings.Contains(got[0], "disk") {
					t.Errorf("got the warnings %q, want one that names a %s and no disk", got, feature)
				}
			})
		})
	}
}

// Two workers more than shards are reported. One spare worker, one shard and nodes that cannot own are not.
func TestNode_Health_SurplusWorkers(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes, clients, shards int
		want                   []string
	}{
		"TwoSpares":          {4, 0, 2, []string{"4 workers run Own for only 2 shards, so nodes node-"}},
		"OneSpareAndAClient": {4, 1, 2, nil},
		"OneShard":           {3, 0, 1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, tc.nodes, &nodetest.Options{Shards: tc.shards, NoReplicas: tc.clients}, func(t *testing.T, c *nodetest.Cluster) {
				counter := harness.NewOwnCounter()
				for i := range tc.nodes {
					defer counter.Own(t, c, i, 0)()
				}
				time.Sleep(65 * time.Second)
				wantWorkWarnings(t, c, "after a minute", tc.want...)
				_, warnings := workWarnings(t, c.Node(0))
				for i, running := range counter.Counts(tc.nodes) {
					if len(warnings) > 0 && strings.Contains(warnings[0], c.Node(i).Name()) != (running == 0) {
						t.Errorf("node %d runs %d callbacks: got %q, want it to name exactly the idle workers", i, running, warnings[0])
					}
				}
			})
		})
	}
}

// Neither a start nor a rollout causes a warning, even if the rollout adds workers before it stops any.
func TestNode_Health_RolloutIsQuiet(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		counter := harness.NewOwnCounter()
		time.Sleep(time.Minute) // The shards have been without callbacks for long when the workers start.
		for i := range 2 {
			defer counter.Own(t, c, i, 0)()
		}
		stayQuiet(t, c, "after the start", 70*time.Second)
		for i := range 3 {
			c.Shutdown(i)
			stayQuiet(t, c, "while a node is down", 10*time.Second)
			c.Restart(i)
			if i < 2 {
				defer counter.Own(t, c, i, 0)()
			}
			stayQuiet(t, c, "after a restart", 20*time.Second)
		}
		for range 2 {
			defer counter.Own(t, c, c.Add(nil), 0)()
		}
		stayQuiet(t, c, "during a surge", 30*time.Second)
		for i := range 2 {
			if err := c.Node(i).Drain(harness.Within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			stayQuiet(t, c, "after a drain", 20*time.Second)
		}
	})
}

// A surge causes no warning for ten minutes if it adds up to a quarter, or if its workers have another Release.
func TestNode_Health_LongSurge(t *testing.T) {
	for name, tc := range map[string]struct {
		shards  int
		release string
	}{
		"Quarter":      {5, ""},
		"OtherRelease": {2, "new"},
	} {
		t.Run(name, func(t *testing.T) {
			configure := func(i int, c *node.Config) {
				if i >= tc.shards {
					c.Release = tc.release
				}
			}
			harness.Run(t, tc.shards, &nodetest.Options{Shards: tc.shards, Replicas: 1, Config: configure}, func(t *testing.T, c *nodetest.Cluster) {
				counter := harness.NewOwnCounter()
				c.Add(nil)
				c.Add(nil)
				for i := range c.Len() {
					defer counter.Own(t, c, i, 0)()
				}
				time.Sleep(70 * time.Second)
				wantWorkWarnings(t, c, "after a minute")
				if tc.release != "" { // Ten minutes of the larger cluster would take long.
					time.Sleep(9 * time.Minute)
					wantWorkWarnings(t, c, "after ten minutes", "4 workers run Own for only 2 shards")
				}
			})
		})
	}
}

// A callback that waits for a forgotten lock is reported after five minutes, with the current holder. Other
// waits are not reported.
func TestNode_Health_CallbackWaitsForLock(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		s, other := n.Shard("k"), c.Node(1).Shard("k")
		forgotten := harness.MustLock(t, other, "invoice")
		_, permitErr := other.Semaphore(ctx, "gate", 1, nil)
		_, leaderErr := other.Campaign(ctx, "chief", nil)
		p, poolErr := pool.Open(ctx, n, "mail", 1)
		set, setErr := task.Open[string](ctx, n, "feeds", nil)
		if err := errors.Join(permitErr, leaderErr, poolErr, setErr); err != nil {
			t.Fatal(err)
		}
		if err := set.Put(ctx, "a", ""); err != nil {
			t.Fatal(err)
		}
		unlock := func(l *node.Lock, err error) error {
			if err != nil {
				return err
			}
			return l.Unlock(ctx)
		}
		// All goroutines stop with the test.
		go func() { _ = unlock(s.Lock(ctx, "invoice", nil)) }() // A standby process.
		go n.Own(ctx, &node.OwnOptions{Name: "billing"}, func(ctx context.Context, _ node.Ownership) error {
			return unlock(s.Lock(context.WithoutCancel(ctx), "invoice", nil))
		})
		go n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error {
			go s.Semaphore(ctx, "gate", 1, nil)
			_, err := s.Campaign(ctx, "chief", nil)
			return err
		})
		go p.Own(ctx, nil, func(ctx context.Context, _ *pool.Partition) error { return unlock(s.RLock(ctx, "invoice", nil)) })
		go set.Run(ctx, func(ctx context.Context, _ *task.Task[string]) error {
			return unlock(s.LockAll(ctx, []string{"free", "invoice"}, nil))
		})

		time.Sleep(290 * time.Second)
		wantWorkWarnings(t, c, "before five minutes")
		time.Sleep(30 * time.Second)
		holder := fmt.Sprintf(`"invoice" in shard 1, which node node-1 holds with token %d: make the holder unlock it`, forgotten.Token())
		wantWorkWarnings(t, c, "after five minutes",
			`node node-0: a task of set "feeds" has waited over five minutes for lock "free" or `+holder,
			`node node-0: the callback of Own "billing" for shard 1 has waited over five minutes for lock `+holder,
			`node node-0: the callback of pool "mail" for partition 0 has waited over five minutes for lock `+holder)

		if err := forgotten.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		wantWorkWarnings(t, c, "after the release")
	})
}

// The log and the warnings say which of two calls fails.
func TestNode_Own_Name(t *testing.T) {
	var log harness.Log
	o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }}
	harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		own := func(name string, result error) error {
			return c.Node(0).Own(t.Context(), &node.OwnOptions{Name: name}, func(context.Context, node.Ownership) error { return result })
		}
		harness.WantErr(t, "a long name", own(strings.Repeat("n", 129), nil), node.ErrInvalid)
		// Both goroutines stop with the test.
		go own("mail", nil)
		go own("billing", errors.New("no database"))
		time.Sleep(time.Minute)
		want := []string{`node node-0: the callback of Own "billing" keeps failing for shard 1`}
		if _, got := workWarnings(t, c.Node(0)); !slices.Equal(got, want) {
			t.Errorf("got the warnings %q, want %q", got, want)
		}
		log.Want(t, "name=billing")
		if log.Count("name=mail") > 0 {
			t.Error("the log names the call that works")
		}
	})
}
