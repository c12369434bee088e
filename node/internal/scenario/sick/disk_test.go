//go:build integration

package sick_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An owner with a stalled disk gives up even an idle shard, which Raft would never take from it.
// Other nodes own the shard soon after StallTimeout, callback contexts end with ErrLost, and Status
// gives the cause. The node recovers by itself when the disk resumes.
//
// See https://github.com/cockroachdb/cockroach/issues/50196.
func TestStalledDisk_OwnsNothing(t *testing.T) {
	const stall = 2 * time.Second
	o := &nodetest.Options{Shards: 2, Config: func(_ int, c *node.Config) { c.StallTimeout = stall }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(2)
		quiet, ok := c.Node(i).ShardAt(2).Owned()
		if !ok {
			t.Fatal("the owner does not own")
		}
		ctx := quiet.Context(t.Context())
		c.Disk(i).Stall()
		began := time.Now()
		harness.MustPut(t, c.Node((i+1)%3).ShardAt(1), "k", "v") // a hanging disk shows only when something is written
		if took := harness.WantLost(t, "ownership of the quiet shard", quiet, began, stall+stall/4); took < stall {
			t.Errorf("ownership ended after %v, before the disk had stalled for %v", took, stall)
		}
		if err := context.Cause(ctx); !errors.Is(err, node.ErrLost) {
			t.Errorf("cause of a callback's context: got %v, want ErrLost", err)
		}
		time.Sleep(5 * time.Second)
		for s := 1; s <= 2; s++ {
			if next := c.Owner(s); next == i || next < 0 {
				t.Errorf("owner of shard %d while the disk of node %d hangs: got %d, want another", s, i, next)
			}
			harness.MustPut(t, c.Node((i+1)%3).ShardAt(s), "k", "w")
		}
		if got := c.Node(i).Status(); got.Disk == "" || got.State != node.StateRunning {
			t.Errorf("status while the disk hangs: disk %q, state %v", got.Disk, got.State)
		}
		time.Sleep(20 * time.Second)
		c.Disk(i).Resume()
		c.AwaitReady()
		time.Sleep(stall)
		if got := c.Node(i).Status().Disk; got != "" {
			t.Errorf("status after the disk went on: disk %q", got)
		}
		if got := c.Node(i).Stats(); got.DiskStalls != 1 || got.LongestSync < 20*time.Second || got.SyncTime < got.LongestSync || got.Syncs == 0 {
			t.Errorf("stats after one stall of over 20s: %+v", got.DiskStats)
		}
		harness.MustPut(t, c.Node(i).ShardAt(2), "k", "x")
	})
}

// A single node owns nothing while its disk is stalled. Soon afterwards it owns its shards again,
// with every acknowledged write.
//
// See https://github.com/cockroachdb/cockroach/issues/50196.
func TestStalledDisk_SingleNode(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		c.Disk(0).Stall()
		_, err := s.Put(harness.Within(t, 8*time.Second), "k", []byte("late"), nil)
		harness.WantErr(t, "put on a disk that hangs", err, node.ErrUnknown)
		if _, ok := s.Owned(); ok {
			t.Error("the node owns a shard while its disk hangs")
		}
		c.Disk(0).Resume()
		began := time.Now()
		c.AwaitOwner(1)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("owned again after %v", took)
		}
		if r, err := s.Get(t.Context(), "k"); err != nil || string(r.Value) != "v" && string(r.Value) != "late" {
			t.Errorf("got %q, %v", r.Value, err)
		}
	})
}

// Close returns and frees the ports although the disk is stalled. The directory is unlocked when
// the disk resumes.
//
// See https://github.com/cockroachdb/cockroach/issues/50196.
func TestStalledDisk_Close(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for _, noticed := range []bool{false, true} {
			i := c.AwaitOwner(1)
			n := c.Node(i)
			c.Disk(i).Stall()
			if _, err := n.ShardAt(1).Put(harness.Within(t, time.Second), "k", []byte("v"), nil); err == nil {
				t.Error("a put on a disk that hangs is acknowledged")
			}
			if noticed {
				time.Sleep(20 * time.Second)
			}
			began := time.Now()
			if err := n.Close(); err == nil || !strings.Contains(err.Error(), "the disk is stalled") {
				t.Errorf("close: got %v, want that the disk is stalled", err)
			}
			if took := time.Since(began); took > 7*time.Second {
				t.Errorf("close took %v, want little more than StallTimeout", took)
			}
			c.Disk(i).Resume()
			time.Sleep(time.Second)
			c.Kill(i)
			c.Restart(i)
			c.AwaitReady()
		}
	})
}

// A node without replicas rarely writes. It closes just as quickly when the stalled write is to a
// file outside its database.
//
// See https://github.com/cockroachdb/cockroach/issues/50196.
func TestStalledDisk_CloseWithoutReplicas(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		time.Sleep(15 * time.Second)
		c.Disk(i).Stall()
		c.Add(nil) // whose address is to be remembered
		time.Sleep(15 * time.Second)
		began := time.Now()
		err := c.Node(i).Close()
		if took := time.Since(began); err == nil || took > 7*time.Second {
			t.Errorf("close took %v, and got %v, want little more than StallTimeout, and why", took, err)
		}
		c.Disk(i).Resume()
		time.Sleep(time.Second)
		c.Kill(i)
	})
}

// A node whose disk stalls for good is replaced like a dead one, so a shard can afterwards lose
// another replica.
//
// See https://github.com/cockroachdb/cockroach/issues/50196.
func TestStalledDisk_NodeIsReplaced(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Config: harness.ReplaceAfter(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(1)
		id := c.Node(i).ID()
		c.Disk(i).Stall()
		k := harness.Others(c, i)[0]
		harness.MustPut(t, c.Node(k).ShardAt(1), "k", "v")
		c.Await("other replicas", func() bool { return !strings.Contains(strings.Join(harness.ReplicasOf(c, k, 1), " "), id) })
		time.Sleep(10 * time.Second)
		c.Kill(harness.Others(c, i)[1])
		harness.MustPut(t, c.Node(k).ShardAt(1), "k", "w")
		c.Disk(i).Resume()
		time.Sleep(time.Minute)
	})
}

// A node with a stalled disk counts toward no quorum, so a removed node keeps running while a shard
// would depend on the stalled one. Draining the stalled node replaces it at once.
//
// See https://github.com/cockroachdb/cockroach/issues/50196.
func TestStalledDisk_CountsForNoQuorum(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		hangs := c.AwaitOwner(1)
		rest := harness.Others(c, hangs)
		c.Disk(hangs).Stall()
		s := c.Node(rest[0]).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		time.Sleep(10 * time.Second)
		c.MayFail(rest[1]) // it is removed
		if err := c.Node(rest[0]).Remove(t.Context(), c.Node(rest[1]).ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		harness.MustPut(t, s, "k", "w")
		drained, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = c.Node(hangs).Drain(drained) }() // stops with ctx
		id := c.Node(hangs).ID()
		c.Add(nil)
		c.Add(nil)
		c.Await("other replicas", func() bool { return !strings.Contains(strings.Join(harness.ReplicasOf(c, rest[0], 1), " "), id) })
		c.Disk(hangs).Resume()
		time.Sleep(time.Minute)
	})
}

// A full or failing disk stops only its own node, with an error that names the directory and the
// fix. Acknowledged writes survive on the other nodes, and on this one after a restart. Opening a
// node on such a disk gives the same error.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestDisk_WriteErrorStopsOnlyItsNode(t *testing.T) {
	for name, tt := range map[string]struct {
		hurt func(d *nodetest.Disk)
		want syscall.Errno
		mend string
	}{
		"Full":     {func(d *nodetest.Disk) { d.Full(true) }, syscall.ENOSPC, "free some space"},
		"Fails":    {func(d *nodetest.Disk) { d.Fail(fmt.Errorf("sync: %w", syscall.EIO)) }, syscall.EIO, "on a healthy disk"},
		"ReadOnly": {func(d *nodetest.Disk) { d.Fail(syscall.EROFS) }, syscall.EROFS, "make it writable"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				explained := func(what string, err error) {
					t.Helper()
					harness.WantErr(t, what, err, tt.want)
					if err != nil && (!strings.Contains(err.Error(), `Config.Dir = "/data"`) || !strings.Contains(err.Error(), tt.mend)) {
						t.Errorf("%s: got %q, want the directory and %q", what, err, tt.mend)
					}
				}
				i := c.AwaitOwner(1)
				n := c.Node(i)
				harness.MustPut(t, n.ShardAt(1), "k", "v")
				tt.hurt(c.Disk(i))
				harness.MustPut(t, c.Node((i+1)%3).ShardAt(1), "k", "w")
				<-n.Done()
				explained("node", n.Err())
				if got := n.Status(); got.State != node.StateFailed || got.Err != n.Err().Error() {
					t.Errorf("status: got state %v, error %q", got.State, got.Err)
				}
				c.Kill(i)
				explained("start", c.TryRestart(i))
				c.Disk(i).Heal()
				c.Restart(i)
				c.AwaitReady()
				if r, err := c.Node(i).ShardAt(1).Get(t.Context(), "k"); err != nil || string(r.Value) != "w" {
					t.Errorf("got %q, %v, want w", r.Value, err)
				}
			})
		})
	}
}

// An owner with a nearly full disk rejects writes that add records, from any node, and says why.
// Reads, deletions, locks and sessions continue, and all writes resume once there is space.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestLowSpace_RejectsOnlyNewRecords(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(1)
		s := c.Node((i + 1) % 3).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		l := harness.MustLock(t, s, "l")
		c.Disk(i).Low(true)
		time.Sleep(2 * time.Second)
		add := node.Txn{Then: []node.Op{node.PutOp("t", []byte("v"), nil)}}
		remove := node.Txn{Then: []node.Op{node.DeleteOp("t")}}
		for _, x := range []*node.Shard{s, c.Node(i).ShardAt(1)} {
			_, err := x.Put(t.Context(), "k", []byte("w"), nil)
			harness.WantErr(t, "put", err, node.ErrNoSpace)
			if errors.Is(err, node.ErrUnknown) {
				t.Errorf("put: got %v, want one that is known not to be done", err)
			}
			_, err = x.CompareAndSwap(t.Context(), "new", 0, nil, nil)
			harness.WantErr(t, "compare and swap", err, node.ErrNoSpace)
			_, err = x.Add(t.Context(), "n", 1)
			harness.WantErr(t, "add", err, node.ErrNoSpace)
			_, err = x.Txn(t.Context(), add)
			harness.WantErr(t, "transaction that puts", err, node.ErrNoSpace)
			if _, err := x.Txn(t.Context(), remove); err != nil {
				t.Errorf("transaction that deletes: %v", err)
			}
		}
		if got := c.Node(i).Status().Disk; got == "" {
			t.Error("status says nothing of the disk")
		}
		time.Sleep(20 * time.Second) // sessions are renewed, and those that are silent expire
		if r, err := s.Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("get: got %q, %v", r.Value, err)
		}
		if err := errors.Join(l.Check(), l.Unlock(t.Context())); err != nil {
			t.Errorf("lock that was held before: %v", err)
		}
		if err := harness.MustLock(t, s, "l").Unlock(t.Context()); err != nil {
			t.Errorf("unlock: %v", err)
		}
		if _, err := s.Delete(t.Context(), "k"); err != nil {
			t.Errorf("delete: %v", err)
		}
		c.Disk(i).Low(false)
		time.Sleep(2 * time.Second)
		harness.MustPut(t, s, "k", "x")

		for k, low := range harness.Others(c, i) { // one may become full: the other two go on without it
			c.Disk(low).Low(true)
			time.Sleep(5 * time.Second)
			_, err := s.Put(t.Context(), "k", []byte("y"), nil)
			if full := k == 1; full != errors.Is(err, node.ErrNoSpace) || !full && err != nil {
				t.Errorf("put with %d other disks nearly full: %v", k+1, err)
			}
		}
	})
}

// If any shard needs a nearly full disk for its quorum, no shard adds records to that disk, even a
// shard whose other replicas have space. Otherwise the node would stop and the quorum would be
// lost.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestLowSpace_ProtectsQuorum(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		has := func(i, shard int) bool { return slices.Contains(harness.ReplicasOf(c, 0, shard), c.Node(i).ID()) }
		owner := c.AwaitOwner(1)
		without := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return !slices.Contains(harness.ReplicasOf(c, 0, 1), n.ID()) })
		both := func(i int) bool { return has(i, 0) && has(without, 0) || has(i, 2) && has(without, 2) }
		rest := harness.Others(c, owner, without)
		k := slices.IndexFunc(rest, both)
		if k < 0 {
			t.Fatal("no shard is on the node that shard 1 is not on, and on one of its others")
		}
		s := c.Node(owner).ShardAt(1)
		c.Disk(without).Low(true)
		c.Disk(rest[k]).Low(true)
		time.Sleep(5 * time.Second) // until all have heard of it
		_, err := s.Put(t.Context(), "k", []byte("v"), nil)
		harness.WantErr(t, "put with two disks of four nearly full", err, node.ErrNoSpace)
		c.Disk(without).Low(false)
		time.Sleep(5 * time.Second)
		harness.MustPut(t, s, "k", "v")
	})
}

// If the owner's disk is so slow that its lease keeps expiring, the shard moves to a healthy node.
//
// See https://github.com/cockroachdb/cockroach/issues/50196.
func TestSlowDisk_LosesItsShards(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(1)
		s := c.Node(harness.Others(c, i)[0]).ShardAt(1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var wg sync.WaitGroup
		wg.Go(func() { // stops with ctx
			for ctx.Err() == nil {
				c.Disk(i).Stall()
				time.Sleep(600 * time.Millisecond)
				c.Disk(i).Resume()
				time.Sleep(time.Millisecond)
			}
		})
		wg.Go(func() { // stops with ctx
			for ctx.Err() == nil {
				_, _ = s.Put(ctx, "k", []byte("v"), nil)
				pause := 20 * time.Millisecond
				if o := c.Owner(1); o >= 0 && o != i { // a full memtable on a disk that hangs holds a mutex, and virtual time would stand still
					pause = time.Second
				}
				time.Sleep(pause)
			}
		})
		time.Sleep(time.Minute)
		before := c.Node(i).Stats().OwnershipsLapsed
		time.Sleep(30 * time.Second)
		if got := c.Owner(1); got == i || got < 0 {
			t.Errorf("owner after a minute and a half: got %d, want another than %d, which lost its lease %d times", got, i, before)
		}
		cancel()
		wg.Wait()
	})
}

// A returning replica receives no snapshot while its disk is nearly full, because that would stop
// the node. It receives one once there is space.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestLowSpace_ReceivesNoSnapshot(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Env: harness.ShortLogs}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		c.Kill(i)
		for k := range 200 {
			harness.MustPut(t, c.Node(owner).ShardAt(1), fmt.Sprint(k), "v")
		}
		c.Disk(i).Low(true)
		c.Restart(i)
		applied := func(n int) uint64 { return c.Node(n).Status().Shards[1].Applied }
		time.Sleep(time.Minute)
		if got := applied(i); got > 100 {
			t.Errorf("the replica on a disk that is nearly full is at %d", got)
		}
		c.Disk(i).Low(false)
		c.Await("the replica to catch up", func() bool { return applied(i) >= 200 })
	})
}

// When all disks are nearly full, a replica that was away for a while still catches up from the
// other replicas' logs, although they are being compacted.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestLowSpace_CatchesUpFromLog(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		for k := range 3 {
			c.Disk(k).Low(true)
		}
		c.Kill(i)
		for range 150 {
			if err := harness.MustLock(t, c.Node(owner).ShardAt(1), "l").Unlock(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		c.Restart(i)
		c.AwaitReady()
	})
}
