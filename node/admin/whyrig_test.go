//go:build integration

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// A whyRig is a cluster of three nodes that runs a set in each placement.
type whyRig struct {
	*nodetest.Cluster
	t       *testing.T
	log     *harness.Log
	sets    map[string]*task.Set[string] // on the node that started last
	queries []admin.WhyQuery
	running sync.WaitGroup
	broken  atomic.Pointer[node.Node] // new runs fail there
}

type histories map[admin.WhyQuery]admin.KeyHistory

func whySets() []string { return []string{"on-shards", "in-pool", "per-key"} }

func runWhy(t *testing.T, test func(*testing.T, *whyRig)) {
	log := &harness.Log{}
	options := &nodetest.Options{Shards: 3, Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Info) }}
	harness.Run(t, 3, options, func(t *testing.T, c *nodetest.Cluster) {
		r := &whyRig{Cluster: c, t: t, log: log, sets: map[string]*task.Set[string]{}}
		t.Cleanup(r.running.Wait)
		c.AwaitSettled()
		for i := range 3 {
			r.work(i)
		}
		time.Sleep(3 * time.Second)
		for _, set := range whySets() {
			for k := range 12 {
				q := admin.WhyQuery{Set: set, Key: fmt.Sprint("key\xff", k)}
				r.queries = append(r.queries, q)
				r.check(r.sets[set].Put(t.Context(), q.Key, ""))
			}
		}
		time.Sleep(2 * time.Second)
		test(t, r)
	})
}

func (r *whyRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// work runs the sets on node i. A task fails with its value, unless that value is empty.
func (r *whyRig) work(i int) {
	ctx, n := r.t.Context(), r.Node(i)
	options := map[string]*task.Options{"in-pool": {Pool: must(pool.Open(ctx, n, "workers", 3))}, "per-key": {PerKey: true}}
	for _, name := range whySets() {
		set := must(task.Open[string](ctx, n, name, options[name]))
		r.sets[name] = set
		r.running.Go(func() { // Stops with the node or the test.
			_ = set.Run(ctx, func(ctx context.Context, t *task.Task[string]) error {
				if r.broken.Load() == n {
					return errors.New("broken release")
				}
				if t.Value != "" {
					return errors.New(t.Value)
				}
				<-ctx.Done()
				return nil
			})
		})
	}
}

func (r *whyRig) site(i int) *site { return serve(r.t, r.Node(i), tokens()) }

// ask returns what node i says about all keys.
func (r *whyRig) ask(i int) histories {
	r.t.Helper()
	s, all := r.site(i), histories{}
	for _, q := range r.queries {
		h := must(s.Why(r.t.Context(), q))
		if h.Holder == "" || h.Since.IsZero() || h.Incomplete != "" {
			r.t.Errorf("%q: got %+v, want a complete answer with a holder and a time", q, h)
		}
		all[q] = h
	}
	return all
}

// wantMoves checks that each key of the node from has since moved, first for a cause, and that all changes
// connect the two holders.
func (r *whyRig) wantMoves(before, after histories, from, cause string) {
	r.t.Helper()
	sets := map[string]bool{}
	for q, old := range before {
		now := after[q]
		fresh, holder := now.Changes[:len(now.Changes)-len(old.Changes)], now.Holder
		for _, c := range fresh {
			if c.To != holder || c.Cause == "unknown" {
				r.t.Errorf("%q: got the changes %+v, want known causes that lead to %s", q, fresh, now.Holder)
			}
			holder = c.From
		}
		if holder != old.Holder {
			r.t.Errorf("%q: got the changes %+v, want a path from %s to %s", q, fresh, old.Holder, now.Holder)
		}
		if old.Holder != from {
			continue
		}
		sets[q.Set] = true
		if len(fresh) == 0 || fresh[len(fresh)-1].Cause != cause || !fresh[0].Time.Equal(now.Since) {
			r.t.Errorf("%q: got the changes %+v and a holder since %v, want a move from %s for %s", q, fresh, now.Since, from, cause)
		}
	}
	if len(sets) != len(whySets()) {
		r.t.Errorf("%s had keys of %v, want all sets", from, sets)
	}
}
