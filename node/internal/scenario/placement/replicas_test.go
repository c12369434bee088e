//go:build integration

package placement_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A rolling restart of five nodes that waits only for Ready moves no replica and loses no write.
//
// See https://github.com/olric-data/olric/issues/225.
func TestReplicas_StayDuringRollingRestart(t *testing.T) {
	harness.Run(t, 5, &nodetest.Options{Shards: 2, Bootstrap: 5}, func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(20 * time.Second) // the system shard gets five replicas first
		before := harness.ReplicaSets(c.Node(0))
		for round := range harness.Scale(2, 20) {
			for i := range 5 {
				key := fmt.Sprint(round, i)
				if _, err := c.Node((i+1)%5).ShardAt(1).Put(t.Context(), key, []byte(key), nil); err != nil {
					t.Fatal(err)
				}
				c.Shutdown(i)
				c.Restart(i)
				c.AwaitReady()
				if r, err := c.Node(i).ShardAt(1).Get(t.Context(), key); err != nil || string(r.Value) != key {
					t.Errorf("after the restart of node %d: %q, %v", i, r.Value, err)
				}
			}
		}
		time.Sleep(20 * time.Second)
		if after := harness.ReplicaSets(c.Node(0)); after != before {
			t.Errorf("replicas moved:\n%s\nbefore:\n%s", after, before)
		}
	})
}

// writeAll runs clients that write, read and lock through any running node until stop is called. It
// checks that their history is linearizable.
func writeAll(t *testing.T, c *nodetest.Cluster) (stop func()) {
	h := c.History()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for client := range 4 {
		wg.Go(func() { // stops with ctx
			r := rand.New(rand.NewPCG(uint64(client), 1))
			for n := 0; ctx.Err() == nil; n++ {
				up := c.Nodes()
				if len(up) == 0 {
					time.Sleep(time.Second)
					continue
				}
				s := up[r.IntN(len(up))].ShardAt(1 + r.IntN(2))
				actx, done := context.WithTimeout(ctx, 5*time.Second)
				key := fmt.Sprint("k", r.IntN(3))
				switch r.IntN(4) {
				case 0:
					_, _ = h.Get(actx, s, key)
				case 1:
					if l, err := h.Lock(actx, s, "l", nil); err == nil {
						time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
						_ = h.Unlock(actx, s, "l", l)
					}
				default:
					_, _ = h.Put(actx, s, key, fmt.Sprint(client, ".", n))
				}
				done()
				time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
			}
		})
	}
	return sync.OnceFunc(func() {
		cancel()
		wg.Wait()
	})
}

// Replicas of all shards move among six nodes that are killed, partitioned and drained at random.
// Histories stay linearizable, and afterwards every shard has an owner and three replicas.
//
// See https://aphyr.com/posts/330-jepsen-rethinkdb-2-2-3-reconfiguration.
func TestReplicas_MoveUnderFaults(t *testing.T) {
	for _, seed := range harness.Seeds(1, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := &nodetest.Options{Shards: 2, Bootstrap: 3, Seed: seed, Config: func(i int, c *node.Config) {
				c.ReplaceAfter = 10 * time.Second
				if i > 2 {
					c.Bootstrap = 0
				}
			}}
			harness.Run(t, 6, o, func(t *testing.T, c *nodetest.Cluster) {
				r := rand.New(rand.NewPCG(seed, 85))
				stop := writeAll(t, c)
				defer stop()
				for range harness.Scale(6, 20) {
					i := r.IntN(6)
					switch r.IntN(4) {
					case 0:
						c.Kill(i)
						time.Sleep(time.Duration(r.IntN(25)) * time.Second)
						c.Restart(i)
					case 1:
						c.Isolate(i)
						time.Sleep(time.Duration(r.IntN(25)) * time.Second)
						c.Heal()
					case 2: // of one replica the disk may be lost, if the others are whole
						harness.AwaitReplicated(c)
						c.Kill(i)
						c.Wipe(i)
						c.Restart(i)
						harness.AwaitReplicated(c)
					default:
						c.Shutdown(i)
						c.Restart(i)
					}
					time.Sleep(time.Duration(r.IntN(10)) * time.Second)
				}
				harness.AwaitReplicated(c)
			})
		})
	}
}

// A removed replica keeps running until a quorum of the others is known to have the removal. If
// only the owner had it and then died, the others would still count the missing vote and might have
// no quorum.
func TestReplicas_StayUntilOthersKnow(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		i := h.AwaitOwner(1)
		owner, stays, leaves := h.Node(i), h.Node((i+1)%3), h.Node((i+2)%3)
		comes := h.Node(h.Add(nil))
		h.AwaitReady()
		id, known := leaves.ID(), harness.NewBreakpoint()
		h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			if !harness.Inspect(owner).IsVoter(1, id) {
				known.Block(e)
			}
			return next()
		})
		if err := harness.Inspect(owner).SetReplicas(harness.Within(t, 10*time.Second), 1, owner.ID(), stays.ID(), comes.ID()); err != nil {
			t.Fatal(err)
		}
		known.Await(t, "entry after the removal")
		time.Sleep(3 * time.Second)
		if !harness.Inspect(leaves).HasReplica(1) {
			t.Error("the replica has left, and nobody but the owner may know that it was removed")
		}
		known.Release()
		h.Await("the replica to leave", func() bool { return !harness.Inspect(leaves).HasReplica(1) })
	})
}
