//go:build integration

package records_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A relist does not repeat a deletion that the reader has already seen.
//
// See https://github.com/gardener/etcd-backup-restore/issues/599.
func TestWatch_RelistRepeatsNoDelete(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := harness.Within(t, 5*time.Minute)
		s := c.Node(0).ShardAt(1)
		told, goOn, synced := make(chan struct{}), make(chan struct{}), make(chan struct{})
		deletes := 0
		go func() { // stops at the second listing
			defer close(synced)
			for e, err := range s.Watch(ctx, "k", &node.WatchOptions{From: 1, Relist: true}) {
				switch {
				case err != nil:
					t.Errorf("watch: %v", err)
					return
				case e.Type == node.EventDelete:
					deletes++
				case e.Type == node.EventSynced:
					return
				case e.Record.Key == "k2":
					close(told)
					<-goOn
				}
			}
		}()
		harness.MustPut(t, s, "k1", "")
		if _, err := s.Delete(ctx, "k1"); err != nil {
			t.Fatal(err)
		}
		harness.MustPut(t, s, "k2", "")
		<-told
		for n := range 300 {
			harness.MustPut(t, s, "k3", fmt.Sprint(n))
		}
		time.Sleep(harness.TrimDelay)
		close(goOn)
		<-synced
		if deletes != 1 {
			t.Errorf("got %d deletes, want one", deletes)
		}
	})
}

// A reader with Relist pauses in the middle of a multi-part revision until the history is trimmed.
// It still gets every change after the listing.
//
// See https://github.com/etcd-io/etcd/issues/17529.
func TestWatch_RelistInsideALargeRevision(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := harness.Within(t, 5*time.Minute)
		s := c.Node(0).ShardAt(1)
		x, err := s.Session(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		for k := range 12 { // over 4 MiB, more than one answer tells
			if _, err := s.In(x).Put(ctx, fmt.Sprintf("k%02d", k), make([]byte, 512<<10), &node.PutOptions{Ephemeral: true}); err != nil {
				t.Fatal(err)
			}
		}
		stands, goOn, done := make(chan struct{}), make(chan struct{}), make(chan string, 1)
		go func() { // stops at the change behind the second listing, or with ctx
			synced, deleted := 0, false
			for e, err := range s.Watch(ctx, "k", &node.WatchOptions{Initial: true, Relist: true}) {
				switch {
				case err != nil:
					done <- err.Error()
				case e.Type == node.EventSynced:
					synced++
					if synced == 2 {
						_, _ = s.Put(ctx, "k", []byte("behind"), nil) // before the watch looks again
					}
				case e.Type == node.EventDelete && !deleted:
					deleted = true
					close(stands)
					<-goOn
				case synced == 2:
					done <- string(e.Record.Value)
					return
				}
			}
		}()
		time.Sleep(time.Second)
		if err := x.Close(ctx); err != nil {
			t.Fatal(err)
		}
		<-stands
		for n := range 300 {
			harness.MustPut(t, s, "other", fmt.Sprint(n))
		}
		time.Sleep(harness.TrimDelay)
		close(goOn)
		if got := <-done; got != "behind" {
			t.Errorf("the first change behind the listing: got %q", got)
		}
	})
}

// A reader with Relist tracks its position as documented and stops in the middle of a listing. It
// misses nothing when it resumes.
func TestWatch_ResumedInsideAListing(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		position, heard := node.Revision(1), map[string]bool{}
		hear := func(e node.Event) {
			heard[e.Record.Key] = true
			switch {
			case e.Listed: // the position is that from before the listing
			case e.More:
				position = e.Revision
			default:
				position = e.Revision + 1
			}
		}
		harness.MustPut(t, s, "k0", "")
		for e, err := range s.Watch(harness.Within(t, 5*time.Minute), "k", &node.WatchOptions{From: position, Relist: true}) {
			if err != nil {
				t.Fatal(err)
			}
			hear(e)
			if e.Record.Key != "k0" {
				break // the first one of the listing
			}
			for k := range 5 {
				harness.MustPut(t, s, fmt.Sprint("k", k+1), "")
			}
			for n := range 300 {
				harness.MustPut(t, s, "other", fmt.Sprint(n))
			}
			time.Sleep(harness.TrimDelay)
		}
		for e, err := range s.Watch(harness.Within(t, 10*time.Second), "k", &node.WatchOptions{From: position, Relist: true}) {
			if err != nil {
				t.Errorf("resumed from revision %d: %v", position, err)
				break
			}
			hear(e)
			if e.Type == node.EventSynced {
				break
			}
		}
		for k := range 5 {
			if key := fmt.Sprint("k", k+1); !heard[key] {
				t.Errorf("never heard of %s", key)
			}
		}
	})
}

// A relist continues when a page takes longer than RequestTimeout. So does the initial listing of
// the node's own watch on the shard map.
func TestWatch_RelistBeyondRequestTimeout(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas, c.RequestTimeout = true, 50*time.Millisecond })
		c.AwaitReady()
		for n := range 150 {
			harness.MustPut(t, c.Node(0).ShardAt(1), "k", fmt.Sprint(n))
		}
		time.Sleep(harness.TrimDelay)
		c.Delay(remote, 0, 40*time.Millisecond, 0) // each way
		mirrors := map[string]*nodetest.Mirror{
			"a watch from a revision that is forgotten": c.Mirror(c.Node(remote).ShardAt(1), "k", &node.WatchOptions{From: 1, Relist: true}),
			"the node's own": c.Mirror(harness.Inspect(c.Node(remote)).SystemShard().(*node.Shard), "", &node.WatchOptions{Initial: true}),
		}
		time.Sleep(10 * time.Second)
		for what, m := range mirrors {
			if _, synced := m.Events(); synced != 1 || m.Err() != nil {
				t.Errorf("%s: got %d listings, %v, want one", what, synced, m.Err())
			}
			m.Stop()
		}
	})
}
