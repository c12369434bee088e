//go:build integration

package records_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A session with more records than one entry removes still ends at one revision. While the rest is
// removed, writes continue and readers see none of the records. The next owner finishes the work,
// and watches on any node get the deletions before any later change.
func TestSession_Close_ManyRecords(t *testing.T) {
	const records, last = 4200, "e/4199" // more than one step; the last key is not in the first
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		var paused atomic.Bool
		paused.Store(true)
		for i := range 3 {
			h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
				if paused.Load() && slices.ContainsFunc(e.GetBatch().GetOps(), func(op *fsmpb.Op) bool { return op.GetSweep() != nil }) {
					return errors.New("sweeps are paused")
				}
				return next()
			})
		}
		client := h.Node(harness.AddClient(h.Cluster)).ShardAt(1)
		owner := h.AwaitOwner(1)
		s := h.Node((owner + 1) % 3).ShardAt(1)
		session, err := s.Session(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		for k := 0; k < records; k += 100 {
			var puts []node.Op
			for i := range 100 {
				puts = append(puts, node.PutOp(fmt.Sprintf("e/%04d", k+i), nil, &node.PutOptions{Ephemeral: true}))
			}
			if _, err := s.In(session).Txn(t.Context(), node.Txn{Then: puts}); err != nil {
				t.Fatal(err)
			}
		}
		end := harness.MustPut(t, s, "before", "") + 1
		watch := func(s *node.Shard, prefix string, deletions int) <-chan error {
			done := make(chan error, 1)
			go func() { // Stops at the put after the deletions.
				for e, err := range s.Watch(harness.Within(t, 2*time.Minute), prefix, &node.WatchOptions{From: end}) {
					deletions--
					if err != nil || (deletions >= 0) != (e.Revision == end) || e.More != (deletions > 0) {
						done <- fmt.Errorf("watch of %q with %d deletions to come: got %+v, %v", prefix, deletions, e, err)
						return
					}
					if deletions < 0 {
						done <- nil
						return
					}
				}
			}()
			return done
		}
		watches := []<-chan error{watch(s, "e/", records), watch(s, last, 1), watch(client, last, 1)}
		time.Sleep(time.Second)
		if err := session.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if harness.Has(t, s, "e/0000") {
			t.Error("e/0000 has outlived its session")
		}
		if harness.Has(t, client, last) {
			t.Errorf("%s has outlived its session", last)
		}
		harness.MustPut(t, s, last+"/later", "")
		time.Sleep(time.Second)
		h.Kill(owner)
		paused.Store(false)
		for _, done := range watches {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}

// The history of a large record stays near its limit in bytes, which is a setting or else a share of
// the volume. That holds also for the changes from before an owner's time.
func TestConfig_HistoryBytes(t *testing.T) {
	const size, limit = 64 << 10, 1 << 20
	for name, x := range map[string]struct {
		setting int64
		volume  uint64
	}{"Setting": {limit, 64 << 30}, "Volume": {0, 8 * 6 * limit}} {
		o := &nodetest.Options{Shards: 1, Config: func(_ int, c *node.Config) { c.HistoryBytes = x.setting }}
		if x.setting == 0 {
			o.Shards = 5
		}
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
				c.Disk(0).SetCapacity(x.volume)
				const want = limit / size
				expect := func(step string, least, most int) {
					t.Helper()
					n := 0
					for _, err := range c.Node(0).ShardAt(1).History(t.Context(), "k") {
						n++
						if err != nil {
							t.Fatal(err)
						}
					}
					if n < least || n > most {
						t.Errorf("%s: got %d changes, want %d to %d", step, n, least, most)
					}
				}
				write := func(n int) {
					for range n {
						harness.MustPut(t, c.Node(0).ShardAt(1), "k", strings.Repeat("v", size))
					}
				}
				time.Sleep(harness.TrimDelay) // until the owner knows the size of the volume
				write(3 * want)
				time.Sleep(100 * time.Millisecond) // much less than the interval of the timer
				expect("after the writes", want, want+2)
				c.Shutdown(0)
				c.Restart(0)
				c.AwaitReady()
				write(want / 2)
				time.Sleep(100 * time.Millisecond)
				expect("under the next owner", want, want+2)
				c.Disk(0).Low(true)
				time.Sleep(harness.TrimDelay + 2*time.Second)
				expect("on a nearly full disk", 1, 2)
			})
		})
	}
}
