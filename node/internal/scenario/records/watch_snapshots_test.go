//go:build integration

package records_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// When a replica installs a snapshot, its watches resume where they were and emit each change once.
// If the history was trimmed meanwhile, they end with ErrCompacted or relist. They never emit old
// events; the mirrors check the order.
//
// See https://github.com/etcd-io/etcd/issues/15271.
func TestWatch_SurvivesSnapshotInstall(t *testing.T) {
	for _, history := range []int{100, 100_000} {
		t.Run(fmt.Sprint(history), func(t *testing.T) {
			o := &nodetest.Options{
				Config: func(_ int, c *node.Config) { c.History = history },
				Env:    harness.ShortLogs,
			}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				owner := c.AwaitOwner(1)
				i := harness.Others(c, owner)[0]
				s, here := c.Node(owner).ShardAt(1), c.Node(i).ShardAt(1)
				harness.MustPut(t, s, "k", "first")
				plain := c.Mirror(here, "k", &node.WatchOptions{Initial: true})
				relists := c.Mirror(here, "k", &node.WatchOptions{Initial: true, Relist: true})
				time.Sleep(time.Second)
				c.Isolate(i)
				const n = 300
				for k := range n {
					harness.MustPut(t, s, fmt.Sprintf("k%d", k%7), fmt.Sprint(k))
				}
				if _, err := s.Delete(t.Context(), "k"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(30 * time.Second) // the history is trimmed where it is short
				c.Heal()
				relists.Await(s, "k", 30*time.Second)
				events, synced := plain.Events()
				if kept := history > n; kept && (plain.Err() != nil || events != n+2 || synced != 1) {
					t.Errorf("all is kept: %d events, %v, want %d", events, plain.Err(), n+2)
				} else if !kept && !errors.Is(plain.Err(), node.ErrCompacted) {
					t.Errorf("little is kept: got %d events, %v, want ErrCompacted", events, plain.Err())
				}
				plain.Stop()
				relists.Stop()
			})
		})
	}
}

// A relist emits the most recent put like any other record, without the previous value, and a
// mirror accepts that.
func TestWatch_RelistEndsWithAPut(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Config: harness.ShortHistory}, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		s := c.Node(0).ShardAt(1)
		harness.MustPut(t, s, "k", "first")
		m := c.Mirror(c.Node(remote).ShardAt(1), "k", &node.WatchOptions{Initial: true, Relist: true})
		time.Sleep(time.Second)
		c.Isolate(remote)
		for n := range 300 {
			harness.MustPut(t, s, "k", fmt.Sprint(n))
		}
		time.Sleep(30 * time.Second) // the history is trimmed
		c.Heal()
		m.Await(s, "k", 30*time.Second)
		time.Sleep(time.Second)
		if events, synced := m.Events(); events != 2 || synced != 2 || m.Err() != nil {
			t.Errorf("got %d events, synced %d times, %v, want two listings of one record", events, synced, m.Err())
		}
		m.Stop()
	})
}

// A watch leaks nothing, with or without a local replica, however it ends: before the first event,
// midway, by break, by a panic in the reader, or with its context.
//
// See https://github.com/etcd-io/etcd/issues/18704.
func TestWatch_LeaksNothing(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(nil)
		c.AwaitReady()
		for k := range 5 {
			harness.MustPut(t, c.Node(0).ShardAt(1), fmt.Sprint("k", k), "")
		}
		for _, i := range []int{0, remote} {
			s := c.Node(i).ShardAt(1)
			for k := range harness.Scale(500, 10_000) {
				watchOnce(s, k)
			}
			c.Await("the feed to be idle", func() bool { return harness.Inspect(c.Node(i)).WatchedPrefixes(1) == 0 })
		}
	})
}

// watchOnce watches and ends in one of several ways.
func watchOnce(s *node.Shard, way int) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer func() { _ = recover() }()
	if way%5 == 0 {
		cancel()
	}
	time.AfterFunc(time.Millisecond, cancel)
	n := 0
	for range s.Watch(ctx, fmt.Sprint("k", way%7), &node.WatchOptions{Initial: way%2 == 0, Relist: true, Progress: true}) {
		n++
		switch {
		case way%5 == 1 && n == 1, way%5 == 2 && n == 2:
			return
		case way%5 == 3:
			panic("the reader's")
		}
	}
}

// A key that is a page's last key plus a zero byte appears on the adjacent page, in both
// directions.
func TestShard_ListPages_KeyExtendsTheLast(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		harness.PutMany(t, s, 1001, "")
		harness.MustPut(t, s, "k00998\x00", "") // behind 1000 records, of which one is below
		harness.MustPut(t, s, "k00001\x00", "") // the 1001st from the other end
		for _, reverse := range []bool{false, true} {
			if keys, _ := keysOf(t, s, "k", &node.ListOptions{Reverse: reverse}); len(keys) != 1003 {
				t.Errorf("reverse %v: got %d records, want 1003", reverse, len(keys))
			}
		}
	})
}
