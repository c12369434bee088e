package nodetest

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
)

// killSlowly kills node i as on a busy machine, where the node's goroutines run before it is closed.
// It calls meanwhile in that interval.
func killSlowly(t *testing.T, c *Cluster, i int, meanwhile func()) {
	t.Helper()
	n := c.Node(i)
	cleanUp, err := c.member(i).crash()
	if err != nil {
		t.Fatal(err)
	}
	meanwhile()
	cleanUp()
	if err := n.Err(); err != nil {
		t.Errorf("got the failure %v, want a killed node to look closed", err)
	}
}

// A write that waits for its owner's disk is not acknowledged when a kill ends the wait.
func TestKill_AcknowledgesNoLostWrite(t *testing.T) {
	for name, nodes := range map[string]int{"SoleVoter": 1, "OneOfTwoFollowers": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := New(t, nodes, nil)
				c.AwaitSettled()
				owner := c.AwaitOwner(1)
				shard := c.Node(owner).ShardAt(1)
				if nodes > 1 {
					c.Kill((owner + 1) % nodes)
				}
				// The first write opens the session, so that the second needs only one entry.
				if _, err := shard.Put(t.Context(), "first", nil, nil); err != nil {
					t.Fatal(err)
				}
				c.Disk(owner).Stall()
				defer c.Disk(owner).Heal()
				result := make(chan error, 1)
				go func() {
					_, err := shard.Put(t.Context(), "second", nil, nil)
					result <- err
				}()
				time.Sleep(10 * time.Millisecond)
				killSlowly(t, c, owner, synctest.Wait)
				if err := <-result; err == nil {
					t.Error("an acknowledged write is lost: the owner never synced it")
				} else if !errors.Is(err, node.ErrClosed) {
					t.Errorf("got %v, want ErrClosed", err)
				}
			})
		})
	}
}

// A sole voter needs no network to commit, and its disk may keep unsynced writes. A call that begins after
// the kill must still have no effect, because a dead process makes no calls.
func TestKill_RefusesLaterCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, nil)
		c.AwaitReady()
		c.Disk(0).LoseUnsynced(false)
		shard := c.Node(0).ShardAt(1)
		killSlowly(t, c, 0, func() {
			if _, err := shard.Put(t.Context(), "late", nil, nil); !errors.Is(err, node.ErrClosed) {
				t.Errorf("write after the kill: got %v, want ErrClosed", err)
			}
		})
		c.Restart(0)
		c.AwaitReady()
		if _, err := c.Node(0).ShardAt(1).Get(t.Context(), "late"); !errors.Is(err, node.ErrNotFound) {
			t.Errorf("read after the restart: got %v, want ErrNotFound", err)
		}
	})
}

// heldProposals delays the proposals of shard 1 until the channel is closed.
type heldProposals chan struct{}

func (h heldProposals) Propose(_ context.Context, shard uint64, _ []byte, next func() error) error {
	if shard == 1 {
		<-h
	}
	return next()
}

func (heldProposals) Read(_ context.Context, _ uint64, next func() error) error { return next() }

// A sole voter needs no network to commit a claim. After a kill, that claim must not give the node the
// token that its next process will get.
func TestKill_GrantsNoLostToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		claims := make(heldProposals)
		c := New(t, 1, &Options{Env: func(_ int, e *env.Env) { e.Raft = claims }})
		time.Sleep(400 * time.Millisecond) // The node leads, and the lease of its claim is still valid.
		shard := c.Node(0).ShardAt(1)
		var before node.Ownership
		killSlowly(t, c, 0, func() {
			close(claims)
			synctest.Wait()
			before, _ = shard.Owned()
		})
		c.Restart(0)
		c.AwaitOwner(1)
		after, _ := c.Node(0).ShardAt(1).Owned()
		if after.Token() <= before.Token() {
			t.Errorf("a token is repeated: got %d after %d", after.Token(), before.Token())
		}
	})
}

// A node may be killed while it creates its replicas, and then starts again.
func TestKill_DuringStart(t *testing.T) {
	for yields := range 40 {
		synctest.Test(t, func(t *testing.T) {
			c := New(t, 1, &Options{Shards: 3})
			for range yields {
				runtime.Gosched()
			}
			killSlowly(t, c, 0, synctest.Wait)
			c.Restart(0)
			c.AwaitOwner(1)
		})
	}
}
