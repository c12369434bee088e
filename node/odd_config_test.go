package node_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An inverted or disjoint range is empty, a limit applies from 1 upward, and a request that cannot
// be answered is rejected. This holds with and without a replica, and at earlier revisions.
func TestShard_List_OddInput(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		var rev node.Revision
		for _, key := range []string{"a", "k1", "k2", "k3", "z", "\xff", "\xff\xff"} {
			rev = harness.MustPut(t, c.Node(0).ShardAt(1), key, "v")
		}
		harness.MustPut(t, c.Node(0).ShardAt(1), "k9", "later")
		long := strings.Repeat("k", 5000)
		for name, x := range map[string]struct {
			prefix string
			o      node.ListOptions
			want   string
			err    error
		}{
			"no prefix":                {"", node.ListOptions{}, "a k1 k2 k3 z \xff \xff\xff", nil},
			"prefix without a next":    {"\xff", node.ListOptions{}, "\xff \xff\xff", nil},
			"prefix of nothing":        {"q", node.ListOptions{}, "", nil},
			"prefix that is a key":     {"k1", node.ListOptions{}, "k1", nil},
			"prefix beyond every key":  {long, node.ListOptions{}, "", node.ErrTooLarge},
			"From after To":            {"", node.ListOptions{From: "k3", To: "k1"}, "", nil},
			"From after To, reverse":   {"", node.ListOptions{From: "k3", To: "k1", Reverse: true}, "", nil},
			"From at To":               {"", node.ListOptions{From: "k2", To: "k2"}, "", nil},
			"From after the prefix":    {"k", node.ListOptions{From: "z"}, "", nil},
			"From before the prefix":   {"k", node.ListOptions{From: "a"}, "k1 k2 k3", nil},
			"To before the prefix":     {"k", node.ListOptions{To: "a", Reverse: true}, "", nil},
			"To after the prefix":      {"k", node.ListOptions{To: "z", Reverse: true}, "k3 k2 k1", nil},
			"To at the prefix":         {"k", node.ListOptions{To: "k"}, "", nil},
			"no limit":                 {"k", node.ListOptions{Limit: 0}, "k1 k2 k3", nil},
			"limit 1":                  {"k", node.ListOptions{Limit: 1}, "k1", nil},
			"limit 1, reverse":         {"k", node.ListOptions{Limit: 1, Reverse: true}, "k3", nil},
			"limit of all":             {"k", node.ListOptions{Limit: 3}, "k1 k2 k3", nil},
			"limit of more":            {"k", node.ListOptions{Limit: 1 << 40}, "k1 k2 k3", nil},
			"limit below zero":         {"k", node.ListOptions{Limit: -1}, "", node.ErrInvalid},
			"limit far below zero":     {"k", node.ListOptions{Limit: -1 << 63}, "", node.ErrInvalid},
			"revision to come":         {"k", node.ListOptions{At: rev + 2}, "", node.ErrInvalid},
			"revision that never came": {"k", node.ListOptions{At: ^node.Revision(0)}, "", node.ErrInvalid},
		} {
			for where, s := range map[string]*node.Shard{"owner": c.Node(0).ShardAt(1), "remote": c.Node(remote).ShardAt(1), "stale": c.Node(0).ShardAt(1).Stale(time.Second)} {
				if x.o.At == 0 {
					x.o.At = rev // before k9
				}
				keys, err := listed(t.Context(), s, x.prefix, &x.o)
				if d := cmp.Diff(x.want, strings.Join(keys, " ")); d != "" || !errors.Is(err, x.err) {
					t.Errorf("%s at %s: got %v, want %v (-want +got):\n%s", name, where, err, x.err, d)
				}
			}
		}
	})
}

// listed are the keys of a listing, read to its end.
func listed(ctx context.Context, s *node.Shard, prefix string, o *node.ListOptions) (keys []string, err error) {
	l, err := s.List(ctx, prefix, o)
	if err != nil {
		return nil, err
	}
	for r, err := range l.All() {
		if err != nil {
			return keys, err
		}
		keys = append(keys, r.Key)
	}
	return keys, nil
}

// A watch from the next revision, or on a prefix that no key can have, waits like any other. An
// impossible request ends the watch at once with one error.
func TestShard_Watch_OddInput(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		for name, x := range map[string]struct {
			prefix string
			o      node.WatchOptions
			from   node.Revision // behind the last one
			err    error         // nil: it goes on until its ctx ends
			events int
		}{
			"no options":              {"k", node.WatchOptions{}, 0, nil, 1},
			"no prefix":               {"", node.WatchOptions{}, 0, nil, 1},
			"no prefix, with listing": {"", node.WatchOptions{Initial: true}, 0, nil, 3},
			"a prefix beyond keys":    {strings.Repeat("k", 5000), node.WatchOptions{Initial: true}, 0, node.ErrTooLarge, 0},
			"from the next":           {"k", node.WatchOptions{}, 1, nil, 1},
			"from the one after":      {"k", node.WatchOptions{}, 2, node.ErrInvalid, 0},
			"from the end of time":    {"k", node.WatchOptions{}, 1 << 63, node.ErrInvalid, 0},
			"from and with listing":   {"k", node.WatchOptions{Initial: true}, 1, node.ErrInvalid, 0},
		} {
			for _, i := range []int{0, remote} {
				last := harness.MustPut(t, c.Node(0).ShardAt(1), "k", "1")
				if x.from != 0 {
					x.o.From = last + x.from
				}
				ctx, cancel := context.WithCancelCause(t.Context())
				want := x.err
				events, errs := 0, []error{}
				done := make(chan struct{})
				go func() { // stops with ctx
					defer close(done)
					for _, err := range c.Node(i).ShardAt(1).Watch(ctx, x.prefix, &x.o) {
						if err != nil {
							errs = append(errs, err)
						} else {
							events++
						}
					}
				}()
				time.Sleep(time.Second)
				if want == nil {
					harness.MustPut(t, c.Node(0).ShardAt(1), "k", "2")
					time.Sleep(time.Second)
					want = errors.New("over")
				}
				cancel(want)
				<-done
				if len(errs) != 1 || !errors.Is(errs[0], want) || events != x.events {
					t.Errorf("%s at node %d: got %d events and %v, want %d and one %v", name, i, events, errs, x.events, want)
				}
			}
		}
	})
}

// On a closed node every way to read records fails at once, including a listing or watch that was
// already under way. Live values keep their last state.
func TestConfig_ClosedNode(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for i, end := range map[int]func(int){0: c.Close, 1: func(i int) { c.Shutdown(i) }} {
			s := c.Node(i).ShardAt(1)
			harness.MustPut(t, s, "t", `"x"`)
			harness.PutMany(t, s, 1100, "")
			before, err := s.List(t.Context(), "k", nil)
			if err != nil {
				t.Fatal(err)
			}
			values := node.Typed[string]{Shard: s}
			live, err := values.Live(t.Context(), "t", "")
			if err != nil {
				t.Fatal(err)
			}
			changed := live.Changed()
			m := c.Mirror(s, "k", &node.WatchOptions{Initial: true})
			time.Sleep(time.Second)
			end(i)
			began := time.Now()
			<-m.Done()
			<-changed
			harness.WantErr(t, "the watch", m.Err(), node.ErrClosed)
			harness.WantErr(t, "the value", live.Err(), node.ErrClosed)
			if got := live.Load(); got != "x" {
				t.Errorf("the value: got %q, want the last one", got)
			}
			for what, read := range map[string]func() error{
				"Get":  func() error { _, err := s.Get(t.Context(), "t"); return err },
				"List": func() error { _, err := listed(t.Context(), s, "k", nil); return err },
				"All": func() error {
					for _, err := range before.All() {
						if err != nil {
							return err
						}
					}
					return nil
				},
				"Stale": func() error { _, err := s.Stale(time.Hour).Get(t.Context(), "t"); return err },
				"Watch": func() error { return harness.FirstErr(s.Watch(t.Context(), "k", nil)) },
				"Relist": func() error {
					return harness.FirstErr(s.Watch(t.Context(), "k", &node.WatchOptions{Initial: true, Relist: true, Progress: true}))
				},
				"From":    func() error { return harness.FirstErr(s.Watch(t.Context(), "k", &node.WatchOptions{From: 1})) },
				"History": func() error { return harness.FirstErr(s.History(t.Context(), "k")) },
				"Live":    func() error { _, err := values.Live(t.Context(), "t", ""); return err },
				"Typed":   func() error { _, _, err := values.Get(t.Context(), "t"); return err },
				"Update": func() error {
					_, err := s.Update(t.Context(), "t", func(b []byte) ([]byte, error) { return b, nil })
					return err
				},
			} {
				harness.WantErr(t, what, read(), node.ErrClosed)
			}
			if took := time.Since(began); took > 0 {
				t.Errorf("it took %v, want nothing", took)
			}
			c.Restart(i)
			c.AwaitReady()
		}
	})
}

// Close does not wait for readers of watches or listings, and they may call it. Ephemeral records
// are deleted when their session expires, or at once on Shutdown, in one revision per session.
// Watches on other nodes see the deletions.
func TestNode_Close_EphemeralAndWatchers(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for i, end := range map[int]func(int){0: c.Close, 1: func(i int) { c.Shutdown(i) }} {
			s, elsewhere := c.Node(i).ShardAt(1), c.Node(2).ShardAt(1)
			x, err := s.Session(t.Context(), 0)
			if err != nil {
				t.Fatal(err)
			}
			for key, v := range map[string]*node.Shard{"e/1": s, "e/2": s, "e/3": s.In(x)} {
				if _, err := v.Put(t.Context(), key, nil, &node.PutOptions{Ephemeral: true}); err != nil {
					t.Fatal(err)
				}
			}
			m := c.Mirror(elsewhere, "e/", &node.WatchOptions{Initial: true})
			stuck, reads, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
			go func() { // stops when the node is closed
				for range s.Watch(t.Context(), "e/", &node.WatchOptions{Initial: true}) {
					close(reads)
					<-stuck
					break
				}
			}()
			<-reads
			began := time.Now()
			go func() { // stops when the node is closed
				var last error
				for e, err := range s.Watch(t.Context(), "e/", &node.WatchOptions{Initial: true}) {
					last = err
					if e.Type == node.EventSynced {
						end(i)
					}
				}
				ended <- last
			}()
			harness.WantErr(t, "the watch whose reader closed the node", <-ended, node.ErrClosed)
			close(stuck)
			c.Await("the end of its sessions", func() bool { return len(m.Values()) == 0 })
			took := time.Since(began)
			if limit := map[int]time.Duration{0: 10 * time.Second, 1: time.Second}[i]; took > limit {
				t.Errorf("node %d: its records went after %v, want at most %v", i, took, limit)
			}
			m.Stop()
			c.Restart(i)
			c.AwaitReady()
		}
	})
}
