//go:build integration

package nodetest_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Virtual time goes on under every fault, while the database changes its log files and replicas
// take and receive snapshots. Pebble and dragonboat hold mutexes during that work. This test fails
// by hanging.
func TestFaults_DoNotStopVirtualTime(t *testing.T) {
	const length = 3 * time.Second
	faults := map[string]func(t *testing.T, c *nodetest.Cluster, i int){
		"Stall": func(t *testing.T, c *nodetest.Cluster, i int) {
			put(t, c, i, "k", "is flushed during the stall")
			c.Disk(i).Stall()
			ctx, cancel := context.WithTimeout(context.Background(), length)
			defer cancel()
			c.Node(i).ShardAt(1).Put(ctx, "needs a new log file", make([]byte, 500<<10), nil)
			<-ctx.Done()
			c.Disk(i).Resume()
		},
		"SlowRestart": func(t *testing.T, c *nodetest.Cluster, i int) {
			c.Disk(i).Slow(200 * time.Millisecond)
			time.Sleep(length)
			c.Kill(i)
			c.Restart(i)
		},
	}
	rounds := 2
	if os.Getenv("OARLOCK_NIGHTLY") != "" {
		rounds = 10
		faults["Pause"] = func(t *testing.T, c *nodetest.Cluster, i int) {
			c.Pause(i)
			time.Sleep(length)
			c.Resume(i)
		}
		faults["SlowClose"] = func(t *testing.T, c *nodetest.Cluster, i int) {
			c.Disk(i).Slow(200 * time.Millisecond)
			time.Sleep(length)
			c.Close(i)
			c.Restart(i)
		}
		faults["Fail"] = func(t *testing.T, c *nodetest.Cluster, i int) {
			c.Disk(i).Slow(700 * time.Millisecond)
			time.Sleep(length)
			c.Disk(i).Fail(errors.New("broken"))
			time.Sleep(length)
			c.Kill(i)
			c.Disk(i).Heal()
			c.Restart(i)
		}
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.New(t, 3, &nodetest.Options{Shards: 2, SnapshotEntries: 20, Secret: []byte("the secret of a test that must not hang")})
				c.AwaitReady()
				i := c.AwaitOwner(1)
				stop := writeLargeRecords(t, c.Node((i+1)%3))
				for range rounds {
					fault(t, c, i)
					time.Sleep(time.Millisecond)
				}
				stop()
				c.Disk(i).Heal()
				put(t, c, i, "k", "v")
			})
		})
	}
}

// writeLargeRecords writes to shards 1 and 2 until stop is called.
func writeLargeRecords(t *testing.T, n *node.Node) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for k := range 8 {
		writers.Go(func() { // stops with ctx
			for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
				n.ShardAt(1+k%2).Put(ctx, "large", make([]byte, 24<<10), nil)
			}
		})
	}
	return func() { cancel(); writers.Wait() }
}

// A slow disk delays each write and shows in the statistics. It outlasts a restart, and Heal also
// ends the syncs that are in progress.
func TestDisk_Slow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 80 * time.Millisecond
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		c.Disk(0).Slow(delay)
		c.Kill(0)
		c.Restart(0)
		c.AwaitSettled()
		put(t, c, 0, "k", "opens the session")
		before, began := c.Node(0).Stats(), time.Now()
		put(t, c, 0, "k", "slow")
		if took := time.Since(began); took < delay || took > 3*delay {
			t.Errorf("a write took %v, want about %v", took, delay)
		}
		after := c.Node(0).Stats()
		if syncs, took := after.Syncs-before.Syncs, after.SyncTime-before.SyncTime; syncs == 0 || took != time.Duration(syncs)*delay {
			t.Errorf("got %d syncs in %v, want %v for each", syncs, took, delay)
		}
		c.Disk(0).Slow(time.Hour)
		time.AfterFunc(delay, c.Disk(0).Heal)
		put(t, c, 0, "k", "healed")
	})
}

// A start on a disk that never answers fails instead of hanging, and the node starts after Heal.
func TestCluster_RestartOnAStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		put(t, c, 0, "k", "v")
		c.Disk(0).Stall()
		c.Kill(0)
		if err := c.TryRestart(0); err == nil || !strings.Contains(err.Error(), "stalled") {
			t.Fatalf("got %v, want an error that names the stalled disk", err)
		}
		c.Disk(0).Heal()
		c.Restart(0)
		c.Pause(0)
		c.Pause(0) // must not turn the pause into a fault of the disk
		c.Kill(0)
		c.Restart(0)
		get(t, c, 0, "k", "v")
	})
}
