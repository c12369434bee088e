//go:build integration

package admin_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// Each cause is named in each placement, in the log and on every timeline. The node that loses its work
// also owns the system shard.
func TestWhy_Causes(t *testing.T) {
	for _, c := range []struct {
		name, cause string
		fault       func(r *whyRig, i int)
	}{
		{"Crash", "crash", (*whyRig).Kill},
		{"Partition", "lease_expired", (*whyRig).Isolate},
		{"Shutdown", "shutdown", func(r *whyRig, i int) { r.Shutdown(i) }},
		{"Drain", "drain", func(r *whyRig, i int) {
			r.Add(nil)
			r.check(r.Node(i).Drain(r.t.Context()))
		}},
		{"FailingWork", "unfit", func(r *whyRig, i int) {
			r.broken.Store(r.Node(i))
			for q, h := range r.ask(i) {
				if h.Holder == r.Node(i).Name() {
					r.check(r.sets[q.Set].Restart(r.t.Context(), q.Key))
				}
			}
			time.Sleep(10 * time.Second)
		}},
		{"SlowNetwork", "unfit", func(r *whyRig, i int) {
			r.Delay(i, (i+1)%3, 150*time.Millisecond, 0)
			r.Delay(i, (i+2)%3, 150*time.Millisecond, 0)
			r.Await("the node is unfit", func() bool { return r.Node(i).Unfit() != "" })
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			runWhy(t, func(t *testing.T, r *whyRig) {
				victim := slices.IndexFunc(r.Nodes(), func(n *node.Node) bool { return n.Status().Shards[0].Owned })
				name, before, began := r.Node(victim).Name(), r.ask(victim), time.Now()
				c.fault(r, victim)
				time.Sleep(25 * time.Second)
				after := r.ask((victim + 1) % 3)
				r.wantMoves(before, after, name, c.cause)
				for q, h := range after {
					if h.PerKey && before[q].Holder == name {
						line := fmt.Sprintf(`%s" from=%s to=%s cause=%s`, q.Key[4:], name, h.Holder, c.cause)
						r.log.Want(t, line)
					}
				}
				for _, peer := range []int{(victim + 1) % 3, (victim + 2) % 3} {
					events := must(r.site(peer).Events(t.Context()))
					events = slices.DeleteFunc(events, func(e admin.Event) bool { return e.Kind != "owner" || e.Time.Before(began) })
					if len(events) == 0 || events[len(events)-1].Cause != c.cause {
						t.Errorf("node %d: got the events %+v, want the cause %s first", peer, events, c.cause)
					}
				}
			})
		})
	}
}

// A node that is back at once has still crashed, and then regains its share for balance.
func TestWhy_QuickRestart(t *testing.T) {
	runWhy(t, func(t *testing.T, r *whyRig) {
		before := r.ask(1)
		r.Kill(0)
		r.Restart(0)
		r.work(0)
		time.Sleep(20 * time.Second)
		after := r.ask(1)
		r.wantMoves(before, after, r.Node(0).Name(), "crash")
		for q, h := range after {
			for _, c := range h.Changes {
				if c.From != r.Node(0).Name() && c.Cause != "balance" {
					t.Errorf("%q: got %+v, want the cause balance", q, c)
				}
			}
		}
	})
}

// A firewall makes a node look dead, and a power failure makes it look partitioned. The node's return
// corrects both.
func TestWhy_Corrections(t *testing.T) {
	runWhy(t, func(_ *testing.T, r *whyRig) {
		before := r.ask(1)
		r.Reject(0, 1)
		r.Reject(0, 2)
		time.Sleep(25 * time.Second)
		r.Heal()
		time.Sleep(20 * time.Second)
		r.wantMoves(before, r.ask(1), r.Node(0).Name(), "lease_expired")

		before = r.ask(1)
		r.Isolate(1)
		r.Kill(1)
		time.Sleep(25 * time.Second)
		r.Heal()
		r.Restart(1)
		time.Sleep(10 * time.Second)
		r.wantMoves(before, r.ask(1), r.Node(1).Name(), "crash")
	})
}

// The history outlasts every process and every disk.
func TestWhy_SurvivesAllNodes(t *testing.T) {
	runWhy(t, func(t *testing.T, r *whyRig) {
		before := r.ask(0)
		for i := range 3 {
			r.Shutdown(i)
		}
		for i := range 3 {
			r.Restart(i)
		}
		for i := range 3 {
			r.work(i)
		}
		time.Sleep(30 * time.Second)
		restarted := r.ask(0)
		for q, h := range restarted {
			fresh := h.Changes[:len(h.Changes)-len(before[q].Changes)]
			isFault := func(c admin.HolderChange) bool { return c.Cause == "crash" || c.Cause == "lease_expired" }
			if len(fresh) == 0 || fresh[len(fresh)-1].Cause != "shutdown" || slices.ContainsFunc(fresh, isFault) {
				t.Errorf("%q: got %+v, want a shutdown and no fault", q, fresh)
			}
		}
		for i := range 3 {
			r.work(r.Add(nil))
			r.check(r.Node(i).Drain(t.Context()))
			r.Shutdown(i)
		}
		time.Sleep(10 * time.Second)
		for q, h := range r.ask(5) {
			old := restarted[q].Changes
			if diff := cmp.Diff(old, h.Changes[len(h.Changes)-len(old):]); diff != "" {
				t.Errorf("%q: the history has changed:\n%s", q, diff)
			}
		}
	})
}

// The halves of a partition inherit its history.
func TestWhy_DoubledPool(t *testing.T) {
	runWhy(t, func(t *testing.T, r *whyRig) {
		name, before := r.Node(0).Name(), r.ask(1)
		r.Shutdown(0)
		time.Sleep(2 * time.Second)
		must(pool.Open(t.Context(), r.Node(1), "workers", 6))
		time.Sleep(5 * time.Second)
		after := r.ask(1)
		r.wantMoves(before, after, name, "shutdown")
		for q, h := range after {
			if h.Pool == "" {
				continue
			}
			last := h.Changes[0]
			if want := map[bool]string{true: "split", false: "balance"}[last.From == last.To]; last.Cause != want {
				t.Errorf("%q: got %+v, want the cause %s", q, last, want)
			}
			if diff := cmp.Diff(last, must(r.site(1).Why(t.Context(), admin.WhyQuery{Key: q.Key, Pool: h.Pool})).Changes[0]); diff != "" {
				t.Errorf("%q: the partition differs from the task:\n%s", q, diff)
			}
		}
	})
}

// A task's last restart and error outlast its node.
func TestWhy_RestartsAndErrors(t *testing.T) {
	runWhy(t, func(t *testing.T, r *whyRig) {
		ctx, s, name := t.Context(), r.site(2), r.Node(0).Name()
		keys := map[string]string{}
		for q, h := range r.ask(2) {
			if h.Holder == name {
				keys[q.Set] = q.Key
			}
		}
		step := func(cause string, change func(set, key string) error) {
			t.Helper()
			for set, key := range keys {
				r.check(change(set, key))
			}
			time.Sleep(3 * time.Second)
			for _, set := range whySets() {
				h := must(s.Why(ctx, admin.WhyQuery{Set: set, Key: keys[set]}))
				if h.LastRestart == nil || h.LastError == nil {
					t.Fatalf("%s: got %+v, want a restart and an error", set, h)
				}
				if h.LastRestart.Cause != cause || h.LastError.Error != "wrong password" || h.LastError.Node != name {
					t.Errorf("%s: got %+v and %+v, want the cause %s and the error on %s", set, h.LastRestart, h.LastError, cause, name)
				}
			}
		}
		step("failed", func(set, key string) error { return r.sets[set].Put(ctx, key, "wrong password") })
		step("changed", func(set, key string) error { return r.sets[set].Put(ctx, key, "") })
		step("requested", func(set, key string) error { return s.RestartTask(ctx, set, key) })
		r.Shutdown(0)
		step("requested", func(string, string) error { return nil })
	})
}

func TestWhy_Requests(t *testing.T) {
	runWhy(t, func(t *testing.T, r *whyRig) {
		s := r.site(2)
		for q, want := range map[admin.WhyQuery]error{
			{Key: "any"}:                    nil,
			{}:                              node.ErrInvalid,
			{Key: "k", Set: "s", Pool: "p"}: node.ErrInvalid,
			{Key: "k", Set: "none"}:         node.ErrNotFound,
			{Key: "k", Pool: "none"}:        node.ErrNotFound,
			{Key: "k", Set: "per-key"}:      node.ErrNotFound,
		} {
			if _, err := s.Why(t.Context(), q); !errors.Is(err, want) {
				t.Errorf("%q: got %v, want %v", q, err, want)
			}
		}

		// A new task did not take part in the earlier moves of its shard.
		r.Shutdown(r.AwaitOwner(r.Node(0).Shard("late").ID()))
		time.Sleep(2 * time.Second)
		s, added := serve(t, r.Nodes()[0], tokens()), time.Now().Truncate(time.Millisecond)
		r.check(s.PutTask(t.Context(), "on-shards", "late", []byte(`""`)))
		if h := must(s.Why(t.Context(), admin.WhyQuery{Set: "on-shards", Key: "late"})); len(h.Changes) > 0 || h.Since.Before(added) {
			t.Errorf("got %+v, want no change and a holder since %v", h, added)
		}
		s.want("GET ui/why?key=late", "", 200, "handed over at its shutdown")
		s.want("GET ui/why?key=late&set=on-shards", "", 200, "No change is recorded")
		s.want("GET ui/task-set?set=on-shards", "", 200, "why?key=late&amp;set=on-shards")
	})
}

// Thousands of moves wait out a lost quorum and take few writes, after which the system shard is idle. Each
// move has one line in the log. A node that the plan named in between is skipped.
func TestWhy_ManyMovesWithoutQuorum(t *testing.T) {
	const keys = 5000
	log := &harness.Log{}
	options := &nodetest.Options{NoReplicas: 3, Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Info) }}
	harness.Run(t, 4, options, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		first, skipped, last := bridge.Of(c.Node(1)).Moves, bridge.Of(c.Node(2)).Moves, bridge.Of(c.Node(3)).Moves
		c.Kill(0)
		for i := range keys {
			key := moves.Key("many", fmt.Sprint(i))
			first.Began(key, 1)
			first.Ended(key, moves.Drain)
			skipped.Assigned(key, moves.Former{Node: c.Node(1).ID()})
			last.Assigned(key, moves.Former{Node: c.Node(2).ID(), Planned: true})
			last.Began(key, 2)
		}
		if h := must(serve(t, c.Node(3), tokens()).Why(t.Context(), admin.WhyQuery{Key: "k"})); h.Incomplete == "" {
			t.Errorf("got %+v, want an incomplete answer", h)
		}
		time.Sleep(30 * time.Second)
		if got := log.Count("cause=drain"); got != keys {
			t.Errorf("got %d lines, want %d", got, keys)
		}
		c.Restart(0)
		time.Sleep(30 * time.Second)
		for i := 0; i < keys; i += 499 {
			got := must(first.Stored(t.Context(), moves.Key("many", fmt.Sprint(i))))
			if len(got) != 1 || got[0].From.ID != c.Node(1).ID() {
				t.Errorf("key %d: got %+v, want one move from the first holder", i, got)
			}
		}
		system := harness.Inspect(c.Node(0)).SystemShard().(*node.Shard)
		if got := must(system.List(t.Context(), "", nil)).Revision - node.Revision(bridge.ClusterBase(c.Node(0))); got > 12 {
			t.Errorf("got %d revisions, want at most 12", got)
		}
		applied := c.Node(0).Status().Shards[0].Applied
		time.Sleep(2 * time.Minute)
		if got := c.Node(0).Status().Shards[0].Applied; got != applied {
			t.Errorf("the idle system shard went from entry %d to %d", applied, got)
		}
	})
}
