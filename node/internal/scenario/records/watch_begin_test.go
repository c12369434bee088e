//go:build integration

package records_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A watch that has emitted nothing and cannot reach the owner ends with ErrNoQuorum instead of
// waiting forever, whatever its options.
func TestShard_Watch_BeginsWithoutOwner(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		c.Isolate(i)
		time.Sleep(5 * time.Second)
		for _, o := range []node.WatchOptions{{}, {Initial: true}, {Initial: true, Relist: true}} {
			err := harness.FirstErr(c.Node(i).ShardAt(1).Watch(harness.Within(t, time.Minute), "k", &o))
			harness.WantErr(t, fmt.Sprintf("%+v", o), err, node.ErrNoQuorum)
		}
	})
}

// A watch's initial listing is not stale, even through a Stale view. It shows every write
// acknowledged before the watch began.
func TestShard_Watch_OfAStaleView(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s := c.Node(i).ShardAt(1).Stale(time.Hour)
		harness.MustPut(t, s, "k", "old")
		if _, err := s.Get(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		c.Delay(owner, i, 200*time.Millisecond, 0)
		rev := harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "new")
		if l, err := s.List(t.Context(), "k", nil); err != nil || l.Revision >= rev {
			t.Errorf("the replica is not behind: %+v, %v", l, err)
		}
		for e, err := range s.Watch(t.Context(), "k", &node.WatchOptions{Initial: true}) {
			if err != nil || e.Revision < rev || string(e.Record.Value) != "new" {
				t.Errorf("first event: got %+v, %v, want the value of revision %d", e, err, rev)
			}
			break
		}
	})
}

// A resumed watch or a listing may name a revision that is committed but not yet applied on the
// owner. The owner checks again before it reports that the revision does not exist.
func TestWatch_OwnerHasYetToApply(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		i := harness.Others(h.Cluster, owner)[0]
		s := h.Node(i).ShardAt(1)
		rev := harness.MustPut(t, s, "k", "1")
		soon := func() { // the next read of the owner finds one revision more
			var begun atomic.Bool
			done := make(chan struct{})
			h.Gates[owner].OnRead(func(next func() error) error {
				if begun.CompareAndSwap(false, true) {
					if _, err := h.Node(owner).ShardAt(1).Put(t.Context(), "k", []byte("later"), nil); err != nil {
						t.Error(err)
					}
					close(done)
				}
				<-done
				return next()
			})
		}
		soon()
		m := h.Mirror(s, "k", &node.WatchOptions{From: rev + 2})
		time.Sleep(2 * time.Second)
		if n, _ := m.Events(); n != 0 || m.Err() != nil {
			t.Errorf("a watch from the next revision: got %d events and %v, want none", n, m.Err())
		}
		soon()
		l, err := s.List(t.Context(), "k", &node.ListOptions{At: rev + 2})
		if err != nil || l.Revision != rev+2 {
			t.Errorf("a listing at the last revision: got %+v and %v", l, err)
		}
		_, err = s.List(t.Context(), "k", &node.ListOptions{At: rev + 9})
		harness.WantErr(t, "a listing at a revision to come", err, node.ErrInvalid)
		m.Stop()
	})
}

// A watch uses its options as they were when it was created. A listing that is iterated again
// yields the same values, whatever the caller did with the first ones.
func TestShard_OptionsAndResultsAreTheCallers(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		o := node.WatchOptions{Initial: true}
		events := s.Watch(harness.Within(t, 10*time.Second), "k", &o)
		typed := node.Typed[string]{Shard: s}.Watch(harness.Within(t, 10*time.Second), "k", &o)
		o = node.WatchOptions{}
		for e, err := range typed {
			if err != nil || e.Type != node.EventPut {
				t.Errorf("first typed event: got %+v, %v, want the record that was there", e, err)
			}
			break
		}
		for e, err := range events {
			if err != nil || string(e.Record.Value) != "v" {
				t.Errorf("first event: got %+v, %v, want the record that was there", e, err)
			}
			break
		}
		l, err := s.List(t.Context(), "k", nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			for r, err := range l.All() {
				if err != nil || string(r.Value) != "v" {
					t.Errorf("listing: got %+v, %v, want v", r, err)
				}
				clear(r.Value)
			}
		}
	})
}
