//go:build integration

package sick_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A departing node hands its shards to a node that it can reach directly, although gossip also sees
// another node through a third.
func TestNode_Shutdown_SuccessorOutOfReach(t *testing.T) {
	for k := range 2 {
		t.Run(fmt.Sprint(k), func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				owner := c.AwaitOwner(1)
				c.Drop(owner, harness.Others(c, owner)[k])
				time.Sleep(5 * time.Second)
				if c.Owner(1) != owner {
					t.Fatal("the owner lost the shard with one of two followers")
				}
				var wg sync.WaitGroup
				wg.Go(func() { c.Shutdown(owner) }) // stops when the node is shut down
				began := time.Now()
				c.Await("the next owner", func() bool { i := c.Owner(1); return i >= 0 && i != owner })
				if took := time.Since(began); took > 1500*time.Millisecond {
					t.Errorf("the next owner came after %v, want 1.5s", took)
				}
				wg.Wait()
				c.Heal()
			})
		})
	}
}

// Shutdown also waits for Own callbacks whose ownership was lost, or reports that they still run.
// This holds even if the node owns the shard again.
func TestNode_Shutdown_WaitsForLostOwnerships(t *testing.T) {
	for name, lose := range map[string]func(c *nodetest.Cluster, owner int){
		"CutOff":    func(c *nodetest.Cluster, owner int) { c.Isolate(owner) },
		"Suspended": func(c *nodetest.Cluster, owner int) { c.StepClock(owner, harness.OwnerLease) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				owner := c.AwaitOwner(1)
				n := c.Node(owner)
				var finished atomic.Bool
				started := make(chan struct{})
				var wg sync.WaitGroup
				own, cancel := context.WithCancel(t.Context())
				defer cancel()
				wg.Go(func() { // stops with own
					_ = n.Own(own, nil, func(ctx context.Context, _ node.Ownership) error {
						close(started)
						<-ctx.Done()
						time.Sleep(8 * time.Second)
						finished.Store(true)
						return nil
					})
				})
				<-started
				lose(c, owner)
				time.Sleep(2 * time.Second)
				cancel()
				if err := n.Shutdown(harness.Within(t, 30*time.Second)); err == nil && !finished.Load() {
					t.Error("shutdown returned without an error while a callback runs")
				}
				wg.Wait()
				c.Close(owner)
				c.Heal()
			})
		})
	}
}

// An ephemeral node reports an error if it stops with replicas that no other node could take, so
// that a rolling replacement stops.
func TestNode_Shutdown_EphemeralWithReplicas(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(func(c *node.Config) { c.Ephemeral = true }), func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		if err := n.Shutdown(harness.Within(t, 30*time.Second)); err == nil || !strings.Contains(err.Error(), "start another") {
			t.Errorf("got %v, want an error that asks for another node", err)
		}
		if s := n.Status(); n.Err() != nil || s.State != node.StateClosed {
			t.Errorf("got %v, state %v, want it closed all the same", n.Err(), s.State)
		}
		c.Close(0)
	})
}

// A node that is shut down while it joins ends as closed, not failed.
func TestNode_Shutdown_WhileJoining(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(nil)
		n := c.Node(i)
		c.Disk(i).Stall() // it hears of the cluster and cannot store that yet
		time.Sleep(300 * time.Millisecond)
		var wg sync.WaitGroup
		wg.Go(func() { c.Shutdown(i) }) // stops when the node is shut down
		time.Sleep(200 * time.Millisecond)
		c.Disk(i).Resume() // it goes on to join, and has left already
		wg.Wait()
		if s := n.Status(); n.Err() != nil || s.State != node.StateClosed {
			t.Errorf("got %v, state %v, want it closed without an error", n.Err(), s.State)
		}
	})
}

// A job that finishes within the last node's drain timeout is recorded, although the shard has no
// owner afterwards.
func TestNode_Shutdown_LastNodeRecordsTheJob(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		began := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() { // stops a second after the shutdown began
			_, err := c.Node(0).ShardAt(1).RunOnce(t.Context(), "bill", nil, func(_ context.Context, r *node.Run) ([]byte, error) {
				close(began)
				<-bridge.HoldOf(r).Done() // Unlike r.Done, this does not count as a use of the context.
				time.Sleep(time.Second)
				return []byte("billed"), nil
			})
			harness.WantErr(t, "the job that ended during the shutdown", err, nil)
		})
		<-began
		if took := c.Shutdown(0); took > 5*time.Second {
			t.Errorf("the shutdown took %v, want little more than the job's second", took)
		}
		wg.Wait()
		c.Restart(0)
		result, err := c.Node(0).ShardAt(1).RunOnce(t.Context(), "bill", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
		harness.WantErr(t, "the job after the restart", err, node.ErrAlreadyDone)
		if string(result) != "billed" {
			t.Errorf("result: got %q, want that of the first run", result)
		}
	})
}

// An old lock is free at once after a shutdown, or after its Grace if it has one, because nothing
// waited for the work under the lock.
func TestNode_Shutdown_LocksInUse(t *testing.T) {
	const grace = 10 * time.Second
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s, other := c.Node(i).ShardAt(1), c.Node(owner).ShardAt(1)
		for name, o := range map[string]*node.LockOptions{"plain": nil, "graced": {Grace: grace}, "own session": {Grace: grace, TTL: time.Minute}} {
			if _, err := s.Lock(t.Context(), name, o); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(c.Node(i).DrainTimeout())
		began := time.Now()
		c.Shutdown(i)
		if _, err := other.TryLock(t.Context(), "plain", nil); err != nil {
			t.Errorf("lock without a Grace: %v, want it free at once", err)
		}
		for _, name := range []string{"graced", "own session"} {
			if _, err := other.Lock(harness.Within(t, time.Minute), name, nil); err != nil {
				t.Errorf("lock %q: %v", name, err)
			}
			if took := time.Since(began); took < grace {
				t.Errorf("lock %q was free after %v, want its Grace of %v", name, took, grace)
			}
		}
	})
}

// Shutdown waits a few seconds for an unreachable shard in order to free a lock, even one that was
// unlocked just before.
//
// See https://github.com/hashicorp/consul/issues/3706.
func TestNode_Shutdown_ShardOutOfReach(t *testing.T) {
	for name, before := range map[string]func(ended context.Context, l *node.Lock){
		"Held":      func(context.Context, *node.Lock) {},
		"GivenBack": func(ended context.Context, l *node.Lock) { _ = l.Unlock(ended) }, // which goes on in the background
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				i := c.Add(nil) // has nothing to hand over
				c.AwaitReady()
				l, err := c.Node(i).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{TTL: time.Minute})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(c.Node(i).DrainTimeout()) // Shutdown would wait for a newer lock.
				for _, k := range harness.Others(c, i) {
					c.Reject(i, k)
				}
				time.AfterFunc(3*time.Second, c.Heal) // before gossip takes anybody for dead
				before(harness.Within(t, time.Millisecond), l)
				c.Shutdown(i)
				if _, err := c.Node(harness.Others(c, i)[0]).ShardAt(1).TryLock(harness.Within(t, 30*time.Second), "l", nil); err != nil {
					t.Errorf("lock of the node that left: %v, want it free", err)
				}
			})
		})
	}
}

// The last node of a cluster does not wait long at shutdown for a shard that nobody can own any
// more.
func TestNode_Shutdown_NoMajorityLeft(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		harness.MustLock(t, c.Node(2).ShardAt(1), "l")
		time.Sleep(c.Node(2).DrainTimeout()) // Shutdown would wait for a newer lock.
		c.Shutdown(0)
		c.Shutdown(1)
		time.Sleep(3 * time.Second) // until it has nothing to hand over
		if took := c.Shutdown(2); took > 5*time.Second {
			t.Errorf("the shutdown took %v, want little more than two election timeouts", took)
		}
	})
}

// Shutdown does not wait long for a release in a shard without a quorum just because another shard
// has one. It reports what went unanswered.
func TestNode_Shutdown_OneShardWithoutMajority(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		var log harness.Log
		i := c.Add(func(c *node.Config) { c.NoReplicas, c.Logger = true, log.Logger(hclog.Warn) })
		c.AwaitReady()
		l, err := c.Node(i).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{TTL: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Node(i).ShardAt(1).Session(t.Context(), time.Hour); err != nil {
			t.Fatal(err)
		}
		lost := twoOfFirstShard(t, c, i)
		for _, k := range lost {
			c.Kill(k)
		}
		c.Await("gossip has given both up", harness.Throttle(func() bool {
			return len(slices.DeleteFunc(slices.Collect(c.Node(i).Members()), func(m node.Member) bool { return m.State != node.MemberFailed })) == len(lost)
		}))
		_ = l.Unlock(harness.Within(t, time.Millisecond)) // which goes on in the background
		if took := c.Shutdown(i); took > 6*time.Second {
			t.Errorf("the shutdown took %v, want little more than two election timeouts", took)
		}
		log.Want(t, "shard did not answer")
		log.Want(t, "releases were not answered")
		for _, k := range lost {
			c.Restart(k)
		}
	})
}

// twoOfFirstShard returns two nodes with replicas of shard 1, as node i sees it, whose loss leaves
// another shard with a quorum.
func twoOfFirstShard(t *testing.T, c *nodetest.Cluster, i int) []int {
	t.Helper()
	has := func(k, shard int) bool { return slices.Contains(harness.ReplicasOf(c, i, shard), c.Node(k).ID()) }
	first := slices.DeleteFunc(harness.Others(c, i), func(k int) bool { return !has(k, 1) })
	at := slices.IndexFunc(first, func(k int) bool { return !has(k, 0) || !has(k, 2) })
	if at < 0 {
		t.Fatalf("all shards are on the same three of four nodes: %s", harness.ReplicaSets(c.Node(i)))
	}
	return []int{first[at], first[(at+1)%len(first)]}
}
