package nodetest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// HealLink heals one link and no other, and a later crash does not bring its fault back.
func TestCluster_HealLink(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.Partition([]int{0}, []int{1}, []int{2})
		c.HealLink(0, 1)
		c.Kill(0)
		c.Restart(0)
		put(t, c, 0, "k", "v")
		get(t, c, 1, "k", "v")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := c.Node(2).ShardAt(1).Get(ctx, "k"); err == nil {
			t.Error("node 2 reached the shard over links that were not healed")
		}
	})
}

// New starts nodes without replicas, which use the cluster that the others bootstrap.
func TestNew_NoReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{NoReplicas: 2})
		c.AwaitSettled()
		put(t, c, 1, "k", "v")
		get(t, c, 2, "k", "v")
		if got := c.Replicas(1); !slices.Equal(got, []int{0}) {
			t.Errorf("got replicas on nodes %v, want only on node 0", got)
		}
	})
}

// A disk with a capacity fills up through writes. The node refuses records before the disk is
// full.
func TestDisk_SetCapacity_Fills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 2 << 20
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		// The store flushes a minute after the bootstrap. So small a disk has no room to flush its records.
		time.Sleep(2 * time.Minute)
		c.Disk(0).SetCapacity(capacity)
		value := make([]byte, 32<<10)
		var err error
		for i := 0; err == nil && i*len(value) < 2*capacity; i++ {
			rand.Read(value)
			_, err = c.Node(0).ShardAt(1).Put(t.Context(), fmt.Sprint(i), value, nil)
			time.Sleep(2 * time.Second) // the node polls its free space
			if used := c.Disk(0).Used(); used > capacity {
				t.Fatalf("got %d bytes on a disk of %d", used, capacity)
			}
		}
		if !errors.Is(err, node.ErrNoSpace) {
			t.Fatalf("got %v, want ErrNoSpace", err)
		}
	})
}

// A write beyond the capacity fails with ENOSPC, and the node restarts once the disk has grown.
func TestDisk_SetCapacity_Exceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		put(t, c, 0, "k", "v")
		c.Disk(0).SetCapacity(c.Disk(0).Used() + 64<<10)
		value := make([]byte, 256<<10)
		rand.Read(value)
		if _, err := c.Node(0).ShardAt(1).Put(t.Context(), "large", value, nil); err == nil {
			t.Fatal("a value larger than the free space was written")
		}
		<-c.Node(0).Done()
		if err := c.Node(0).Err(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want ENOSPC", err)
		}
		c.Kill(0)
		c.Disk(0).SetCapacity(64 << 20)
		c.Restart(0)
		get(t, c, 0, "k", "v")
	})
}
