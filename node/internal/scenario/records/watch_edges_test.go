//go:build integration

package records_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A slowReader copies what it watches, and pauses after a number of events until the test resumes
// it.
type slowReader struct {
	at     int // stops before it takes this event
	stands chan struct{}
	goOn   chan struct{}
	done   chan struct{}

	mu     sync.Mutex // guards the fields below
	values map[string]string
	last   node.Revision
	synced int
	fault  error
	err    error
}

func watchSlowly(ctx context.Context, s *node.Shard, at int, o *node.WatchOptions) *slowReader {
	r := &slowReader{at: at, stands: make(chan struct{}), goOn: make(chan struct{}), done: make(chan struct{}), values: map[string]string{}}
	go func() { // stops with ctx, which every test ends
		defer close(r.done)
		n := 0
		for e, err := range s.Watch(ctx, "k", o) {
			n++
			if n == r.at {
				close(r.stands)
				<-r.goOn
			}
			r.hear(e, err)
		}
	}()
	return r
}

func (r *slowReader) hear(e node.Event, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		r.err = err
	case e.Revision < r.last:
		r.fault = fmt.Errorf("%v of %q at %d after %d", e.Type, e.Record.Key, e.Revision, r.last)
	case e.Type == node.EventPut:
		r.values[e.Record.Key] = string(e.Record.Value)
	case e.Type == node.EventDelete:
		delete(r.values, e.Record.Key)
	case e.Type == node.EventSynced:
		r.synced++
	}
	r.last = max(r.last, e.Revision)
}

// await waits until the copy equals a listing.
func (r *slowReader) await(t *testing.T, what string, s *node.Shard) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for {
		want := map[string]string{}
		l, err := s.List(harness.Within(t, 30*time.Second), "k", nil)
		if err != nil {
			t.Fatal(err)
		}
		for rec, err := range l.All() {
			if err != nil {
				t.Fatal(err)
			}
			want[rec.Key] = string(rec.Value)
		}
		r.mu.Lock()
		same, err := len(r.values) == len(want), errors.Join(r.fault, r.err)
		for k, v := range want {
			same = same && r.values[k] == v
		}
		r.mu.Unlock()
		if err != nil {
			t.Errorf("%s: %v", what, err)
			return
		}
		if same {
			return
		}
		if time.Now().After(deadline) {
			t.Errorf("%s: the watch does not agree with a listing", what)
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// A reader with Relist pauses at any point during or after the first listing, while records change
// and the history is trimmed. It ends up with the same records as a listing, and its revisions
// never fall.
//
// See https://github.com/gardener/etcd-backup-restore/issues/599.
func TestWatch_RelistAtEachPoint(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		owner := c.AwaitOwner(1)
		s := c.Node(owner).ShardAt(1)
		const n = 2300
		harness.PutMany(t, s, n, "old")
		readers := map[string]*slowReader{}
		for i, at := range []int{1, 10, 1000, 1001, n, n + 1, n + 2} {
			readers[fmt.Sprint("stopped at ", at)] = watchSlowly(ctx, c.Node(i%c.Len()).ShardAt(1), at, &node.WatchOptions{Initial: true, Relist: true})
		}
		plain := watchSlowly(ctx, s, 10, &node.WatchOptions{Initial: true})
		for what, r := range readers {
			if what != fmt.Sprint("stopped at ", n+2) {
				<-r.stands
			}
		}
		<-plain.stands
		for i := range 300 {
			harness.MustPut(t, s, fmt.Sprintf("k%05d", i%7), fmt.Sprint(i))
		}
		for _, k := range []int{3, 500, 1500, 2299} {
			if _, err := s.Delete(ctx, fmt.Sprintf("k%05d", k)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(harness.TrimDelay)
		for _, r := range readers {
			close(r.goOn)
		}
		close(plain.goOn)
		for what, r := range readers {
			r.await(t, what, s)
		}
		<-plain.done
		harness.WantErr(t, "without Relist", plain.err, node.ErrCompacted)
		cancel()
		for _, r := range readers {
			<-r.done
		}
	})
}

// A watch that must relist, or is in its first listing, waits for an unreachable owner instead of
// ending.
//
// See https://github.com/airbnb/synapse/pull/287.
func TestWatch_RelistWaitsForOwner(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s := c.Node(owner).ShardAt(1)
		harness.PutMany(t, s, 1100, "old")
		readers := map[string]*slowReader{}
		for what, o := range map[string]*node.WatchOptions{"first listing": {Initial: true}, "first listing with Relist": {Initial: true, Relist: true}} {
			readers[what] = watchSlowly(ctx, c.Node(i).ShardAt(1), 900, o)
		}
		readers["relisting"] = watchSlowly(ctx, c.Node(i).ShardAt(1), 1101, &node.WatchOptions{Initial: true, Relist: true})
		for _, r := range readers {
			<-r.stands
		}
		for n := range 50 { // within the history
			harness.MustPut(t, s, "k00001", fmt.Sprint(n))
		}
		c.Isolate(i)
		close(readers["first listing"].goOn)
		close(readers["first listing with Relist"].goOn)
		time.Sleep(30 * time.Second)
		c.Heal()
		readers["first listing"].await(t, "first listing", s)
		readers["first listing with Relist"].await(t, "first listing with Relist", s)
		for n := range 300 {
			harness.MustPut(t, s, "k00001", fmt.Sprint(n))
		}
		time.Sleep(harness.TrimDelay) // also at the replica where the reader stands
		c.Isolate(i)
		close(readers["relisting"].goOn)
		time.Sleep(30 * time.Second)
		c.Heal()
		readers["relisting"].await(t, "relisting", s)
		cancel()
		for _, r := range readers {
			<-r.done
		}
	})
}

// A watch emits progress even on a shard that was never written to.
//
// See https://github.com/etcd-io/etcd/issues/15220.
func TestWatch_ProgressOfEmptyShard(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(nil)
		c.AwaitReady()
		base, err := c.Node(0).ShardAt(1).Base(t.Context())
		harness.WantErr(t, "find the base", err, nil)
		for _, i := range []int{0, remote} {
			m := c.Mirror(c.Node(i).ShardAt(1), "", &node.WatchOptions{Progress: true})
			time.Sleep(12 * time.Second)
			if p := m.Progress(); len(p) < 2 || p[0] != node.Revision(base) {
				t.Errorf("node %d: got progress %v, want the base %d twice", i, p, base)
			}
			m.Stop()
		}
	})
}

// A watch from beyond the next revision fails at once on every node instead of waiting silently. A
// watch that is only ahead of its serving replica continues. CompareAndSwap with such a revision is
// a conflict.
//
// See https://github.com/etcd-io/etcd/issues/16028.
func TestWatch_FutureRevisionIsRefused(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(nil)
		c.AwaitReady()
		owner := c.AwaitOwner(1)
		rev := harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "1")
		for i := range c.Len() {
			s := c.Node(i).ShardAt(1)
			for _, from := range []node.Revision{rev + 2, rev + 1000, 1 << 63, ^node.Revision(0)} {
				var err error
				for _, err = range s.Watch(harness.Within(t, 20*time.Second), "k", &node.WatchOptions{From: from, Relist: true}) {
				}
				harness.WantErr(t, fmt.Sprintf("node %d (remote %d), from %d of %d", i, remote, from, rev), err, node.ErrInvalid)
			}
			_, err := s.CompareAndSwap(t.Context(), "k", rev+900, nil, nil)
			harness.WantErr(t, "a swap of a revision to come", err, node.ErrConflict)
		}
		behind := harness.Others(c, owner, remote)[0]
		c.Isolate(behind)
		last := harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "2")
		m := c.Mirror(c.Node(behind).ShardAt(1), "k", &node.WatchOptions{From: last + 1})
		time.Sleep(10 * time.Second)
		c.Heal()
		time.Sleep(10 * time.Second)
		harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "3")
		m.Await(c.Node(owner).ShardAt(1), "k", 10*time.Second)
		if n, _ := m.Events(); n != 1 || m.Err() != nil {
			t.Errorf("a watch ahead of its replica: %d events, %v, want 1", n, m.Err())
		}
		m.Stop()
	})
}

// Waiting watches are woken when the local replica starts, because it may be ahead of the replica
// that served them.
func TestWatch_ReplicaOpens(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		m := c.Mirror(n.ShardAt(1), "k", nil)
		time.Sleep(time.Second)
		before := n.Stats().WatchWakeups
		harness.Inspect(n).Reopen(1)
		time.Sleep(time.Second)
		if got := n.Stats().WatchWakeups - before; got != 1 {
			t.Errorf("woken %d times, want once", got)
		}
		m.Stop()
	})
}

// While an empty replica is created on its node, a watch is served by another replica.
func TestWatch_ReplicaIsMade(t *testing.T) {
	harness.RunWithSpare(t, func(t *testing.T, c *nodetest.Cluster, owner, here, victim int) {
		m := c.Mirror(c.Node(here).ShardAt(1), "k", nil)
		time.Sleep(time.Second)
		c.Drop(here, owner) // who would bring the replica's state
		c.Kill(victim)
		c.Await("a replica here", func() bool { return harness.Inspect(c.Node(here)).HasReplica(1) })
		harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "v")
		time.Sleep(2 * time.Second)
		if n, _ := m.Events(); n != 1 {
			t.Errorf("got %d events, want the one of 2 s ago", n)
		}
		c.Heal()
		m.Stop()
	})
}

// A watch on a quiet prefix gets its next change, however much else has changed. It does not count
// as behind, although the history no longer reaches back to its last event.
func TestWatch_QuietPrefix(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		mirrors := []*nodetest.Mirror{c.Mirror(s, "quiet", nil), c.Mirror(c.Node(remote).ShardAt(1), "quiet", nil)}
		time.Sleep(time.Second)
		for round := 1; round <= 2; round++ {
			for k := range harness.UnderRace(400, 150) {
				harness.MustPut(t, s, fmt.Sprint("k", k), "v")
			}
			time.Sleep(harness.TrimDelay)
			harness.MustPut(t, s, "quiet", "v")
			time.Sleep(time.Second)
			for i, m := range mirrors {
				if n, _ := m.Events(); n != round || m.Err() != nil {
					t.Errorf("watch %d: got %d events and %v, want %d", i, n, m.Err(), round)
				}
			}
		}
		for _, m := range mirrors {
			m.Stop()
		}
	})
}

// A watch with Progress on a quiet prefix also continues, although the history may be trimmed past
// its last poll.
func TestWatch_QuietPrefix_Progress(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		var mirrors []*nodetest.Mirror
		for range 5 { // so that some look long before a trim
			for _, at := range []*node.Shard{s, c.Node(remote).ShardAt(1)} {
				mirrors = append(mirrors, c.Mirror(at, "quiet", &node.WatchOptions{Progress: true}))
			}
			time.Sleep(time.Second)
		}
		puts := harness.UnderRace(1000, 600) // in 20 s: more than the history has between two looks, which are 5 s apart
		for k := range puts {
			harness.MustPut(t, s, fmt.Sprint("k", k%7), "v")
			time.Sleep(20 * time.Second / time.Duration(puts))
		}
		harness.MustPut(t, s, "quiet", "v")
		time.Sleep(time.Second)
		for i, m := range mirrors {
			if n, _ := m.Events(); n != 1 || m.Err() != nil || len(m.Progress()) < 3 {
				t.Errorf("watch %d: got %d events, progress %v and %v, want 1 event", i, n, m.Progress(), m.Err())
			}
			m.Stop()
		}
	})
}
