//go:build integration

package records_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A record reports the TTL that it was written with on every node, and in listings, watches and the
// history. Exporting and reloading records depends on it.
func TestRecord_TTL(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		const ttl = time.Hour
		want := func(what string, r node.Record, err error) {
			t.Helper()
			if err != nil || r.Key != "k" || r.TTL != ttl {
				t.Errorf("%s: got %+v, %v, want a TTL of %v", what, r, err, ttl)
			}
		}
		owner := c.AwaitOwner(1)
		rev, err := c.Node(owner).ShardAt(1).Put(t.Context(), "k", []byte("v"), &node.PutOptions{TTL: ttl})
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range []int{owner, harness.Others(c, owner)[0]} {
			s := c.Node(i).ShardAt(1)
			r, err := s.Get(t.Context(), "k")
			want("get", r, err)
			l, err := s.List(t.Context(), "k", nil)
			if err != nil {
				t.Fatal(err)
			}
			for r, err := range l.All() {
				want("list", r, err)
			}
			for e, err := range s.History(t.Context(), "k") {
				want("history", e.Record, err)
			}
			told := 0
			for e, err := range s.Watch(harness.Within(t, time.Second), "k", &node.WatchOptions{From: rev}) {
				told++
				if told > 1 { // the end of ctx
					break
				}
				want("watch", e.Record, err)
			}
		}
		harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "stays")
		if r, err := c.Node(owner).ShardAt(1).Get(t.Context(), "k"); err != nil || r.TTL != 0 {
			t.Errorf("written anew without a TTL: got %+v, %v", r, err)
		}
	})
}

// beforeTimeline holds a cluster at the last format in which each record's age is logged.
func beforeTimeline(_ int, c *node.Config) { c.MaxFormat = 5 }

// The ages of large records are logged in several entries. No entry repeats a record of an earlier
// one, because each named record is read in full.
func TestRecord_TTL_LargeOnesAreAgedOnce(t *testing.T) {
	if harness.UnderRace(false, true) {
		t.Skip("large values take seconds with the race detector, and small ones the same way")
	}
	const most, more = fsm.MaxDeletedBytes / fsm.MaxValue, 2 // that one entry ages, and others
	harness.RunGated(t, beforeTimeline, func(t *testing.T, h *harness.Gated) {
		i := h.AwaitOwner(1)
		for k := range most + more {
			if _, err := h.Node(i).ShardAt(1).Put(t.Context(), fmt.Sprint(k), make([]byte, fsm.MaxValue), &node.PutOptions{TTL: time.Hour}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second) // an age of less than a second is not recorded
		var mu sync.Mutex
		var named []int
		h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			mu.Lock()
			for _, op := range e.GetBatch().GetOps() {
				if x := op.GetAgeRecords(); x != nil {
					named = append(named, len(x.GetRecords()))
				}
			}
			mu.Unlock()
			return next()
		})
		harness.Inspect(h.Node(i)).HandOver(1, h.Node((i+1)%3).ID())
		mu.Lock()
		defer mu.Unlock()
		if want := []int{most + more, more}; !slices.Equal(named, want) {
			t.Errorf("before a hand-over, entries with ages name %v records, want %v", named, want)
		}
	})
}

// The shard keeps working while any number of ages are logged before a handover.
func TestRecord_TTL_HandOverHoldsUpNoWork(t *testing.T) {
	const records, slow = 3 * 512, 300 * time.Millisecond // of 512 in an entry
	harness.RunGated(t, beforeTimeline, func(t *testing.T, h *harness.Gated) {
		i := h.AwaitOwner(1)
		for first := 0; first < records; first += 128 {
			var x node.Txn
			for k := range 128 {
				x.Then = append(x.Then, node.PutOp(fmt.Sprint(first+k), nil, &node.PutOptions{TTL: time.Hour}))
			}
			if _, err := h.Node(i).ShardAt(1).Txn(t.Context(), x); err != nil {
				t.Fatal(err)
			}
		}
		var mu sync.Mutex // guards the three below
		var ended, begun time.Time
		aged := 0
		stop := harness.OwnEverywhere(t, h.Cluster, func(int) func(context.Context, node.Ownership) error {
			return func(ctx context.Context, _ node.Ownership) error {
				mu.Lock()
				begun = time.Now()
				mu.Unlock()
				<-ctx.Done()
				mu.Lock()
				defer mu.Unlock()
				ended = time.Now()
				return nil
			}
		})
		time.Sleep(3 * time.Second)
		h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			for _, op := range e.GetBatch().GetOps() {
				if op.GetAgeRecords() != nil {
					mu.Lock()
					aged++
					mu.Unlock()
					time.Sleep(slow)
				}
			}
			return next()
		})
		harness.Inspect(h.Node(i)).HandOver(1, h.Node((i+1)%3).ID())
		time.Sleep(2 * time.Second)
		mu.Lock()
		if pause := begun.Sub(ended); aged < 3 || pause <= 0 || pause > 2*slow {
			t.Errorf("after %d entries with ages nobody worked on the shard for %v, want %v at most", aged, pause, 2*slow)
		}
		mu.Unlock()
		stop()
	})
}
