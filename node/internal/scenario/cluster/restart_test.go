//go:build integration

package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func putValues(t *testing.T, c *nodetest.Cluster, n int) {
	t.Helper()
	for k := range n {
		harness.MustPut(t, c.Node(k%c.Len()).ShardAt(1), fmt.Sprintf("k%d", k), fmt.Sprint(k))
	}
}

// All nodes lose power, and their unsynced data, at the same instant. No acknowledged write is
// lost.
//
// See https://jepsen.io/analyses/nats-2.12.1.
func TestRestart_AllNodesLosePower(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for round := range 3 {
			n := 10 * (round + 1)
			putValues(t, c, n)
			for i := range 3 {
				c.Kill(i)
				c.Reboot(i)
			}
			for i := range 3 {
				c.Restart(i)
			}
			harness.WantValues(t, c, round, n)
		}
	})
}

// A node returns at once at a new address, after a shutdown or a crash. It is listed as alive
// exactly once, and Raft uses the new address.
//
// See https://github.com/hashicorp/memberlist/issues/157.
func TestRestart_AtNewAddress(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		putValues(t, c, 3)
		for round, stop := range []func(int){func(i int) { c.Shutdown(i) }, c.Kill, c.Close} {
			id := c.Node(2).ID()
			stop(2)
			addr := fmt.Sprintf("127.9.0.%d:7400", round+1)
			c.RestartAt(2, addr)
			c.Await("all to see the node at its new address", func() bool {
				for _, n := range c.Nodes() {
					for m := range n.Members() {
						if m.ID == id && (m.Addr != addr || m.State != node.MemberAlive) {
							return false
						}
					}
				}
				return true
			})
			c.AwaitReady()
			c.Kill(0) // the moved node is needed for the majority now
			harness.WantValues(t, c, 2, 3)
			c.Restart(0)
			c.AwaitReady()
		}
	})
}

// A Node that was shut down stays closed. A new one can be opened at the same address in the same
// process any number of times.
//
// See https://github.com/hashicorp/memberlist/issues/217.
func TestRestart_InSameProcess(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for range 10 {
			old := c.Node(1)
			c.Shutdown(1)
			if _, err := old.ShardAt(1).Get(t.Context(), "k"); !errors.Is(err, node.ErrClosed) {
				t.Errorf("get at a closed node: got %v, want ErrClosed", err)
			}
			if err := old.Shutdown(t.Context()); err != nil {
				t.Errorf("shutdown again: %v", err)
			}
			c.Restart(1)
			c.AwaitReady()
		}
	})
}

// Every peer sees a node that shut down as Left, even with packet loss. Its locks are released
// through the log, not through gossip.
//
// See https://github.com/hashicorp/consul/issues/3706.
func TestMembers_ShutDownNodeHasLeft(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		const nodes = 8
		c := nodetest.New(t, nodes, &nodetest.Options{Bootstrap: nodes, Config: harness.SessionTTL(30 * time.Second)})
		c.AwaitReady()
		for i := range nodes {
			for k := range i {
				c.Loss(i, k, 0.1)
			}
		}
		for gone := range 3 {
			id := c.Node(gone).ID()
			harness.MustLock(t, c.Node(gone).ShardAt(1), "l")
			c.Shutdown(gone)
			began := time.Now()
			l := harness.MustLock(t, c.Node(nodes-1).ShardAt(1), "l")
			if took := time.Since(began); took > 15*time.Second {
				t.Errorf("the lock of a node that left was granted after %v, want less than the session's 30 s", took)
			}
			harness.WantErr(t, "unlock", l.Unlock(harness.Within(t, 30*time.Second)), nil)
			c.Await("all to see the node as left", func() bool {
				for _, n := range c.Nodes() {
					for m := range n.Members() {
						if m.ID == id && m.State != node.MemberLeft {
							return false
						}
					}
				}
				return true
			})
			c.Restart(gone) // or the shard may lose its majority
			c.AwaitReady()
		}
	})
}

// A node that sends but cannot receive, or lags by seconds, costs no healthy node its shards or
// locks.
//
// See https://github.com/hashicorp/consul/issues/5928.
func TestMembers_SickNodeHarmsNoOther(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 5, &nodetest.Options{Bootstrap: 5})
		c.AwaitReady()
		time.Sleep(10 * time.Second) // until no shard moves any more
		owner := c.AwaitOwner(1)
		sick := -1
		for _, i := range harness.Others(c, owner) {
			if !slices.Contains(c.Node(owner).Status().Shards[1].Replicas, c.Node(i).ID()) {
				sick = i
			}
		}
		if sick < 0 {
			t.Fatal("every node has a replica of the shard")
		}
		o, _ := c.Node(owner).ShardAt(1).Owned()
		l := harness.MustLock(t, c.Node((sick+1)%5).ShardAt(1), "l")
		c.Track("l", l)
		for _, i := range harness.Others(c, sick) {
			c.PartitionOneWay(i, sick)
		}
		time.Sleep(40 * time.Second)
		c.Heal()
		for _, i := range harness.Others(c, sick) {
			c.Delay(i, sick, 3*time.Second, time.Second)
		}
		time.Sleep(40 * time.Second)
		c.Heal()
		harness.WantErr(t, "the lock of a healthy node", l.Check(), nil)
		harness.WantErr(t, "the ownership of a healthy node", o.Check(), nil)
	})
}

// The two sides of a partition merge by themselves, even if the partition outlasted gossip's
// retries.
//
// See https://github.com/uber/ringpop-go/pull/135.
func TestMembers_MergeAfterLongPartition(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Bootstrap: 4}, func(t *testing.T, c *nodetest.Cluster) {
		c.Partition([]int{0, 1}, []int{2, 3})
		time.Sleep(harness.UnderRace(3*time.Minute, time.Minute))
		c.Heal()
		c.Await("one membership", func() bool {
			for _, n := range c.Nodes() {
				if len(harness.Alive(n)) != 4 {
					return false
				}
			}
			return true
		})
		c.AwaitReady()
	})
}

// A node whose disk fails stops acknowledging writes and reports the cause. Its process survives,
// its holds are lost in time, and the other nodes continue. It rejoins once the disk is healthy.
//
// See https://github.com/lni/dragonboat/issues/381.
func TestRestart_AfterDiskFailure(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		n := c.Node(owner)
		o, _ := n.ShardAt(1).Owned()
		c.MayFail(owner)
		c.Disk(owner).Fail(errors.New("disk is broken"))
		began := time.Now()
		if _, err := n.ShardAt(1).Put(harness.Within(t, 20*time.Second), "k", []byte("lost"), nil); !errors.Is(err, node.ErrClosed) && !errors.Is(err, node.ErrUnknown) {
			t.Errorf("put on a broken disk: got %v, want ErrClosed or ErrUnknown", err)
		}
		if err := n.Err(); err == nil || !strings.Contains(err.Error(), "disk is broken") {
			t.Errorf("the node's error: got %v, want that of its disk", err)
		}
		harness.MustPut(t, c.Node((owner+1)%3).ShardAt(1), "k", "v")
		harness.WantLost(t, "ownership", o, began, 10*time.Second)
		c.Kill(owner)
		c.Disk(owner).Heal()
		c.Restart(owner)
	})
}

// A node with a wiped disk is a new node: it does not vote under its old identity, no acknowledged
// write is lost, and nothing panics. The healing tests cover how it gets replicas again.
//
// See https://github.com/lni/dragonboat/issues/256.
func TestRestart_WipedDiskMakesNewNode(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		wiped, behind := (owner+1)%3, (owner+2)%3
		c.Isolate(behind)
		for k := range 5 {
			harness.MustPut(t, c.Node(owner).ShardAt(1), fmt.Sprintf("k%d", k), fmt.Sprint(k)) // on owner and wiped
		}
		old := c.Node(wiped).ID()
		c.Close(wiped)
		c.Wipe(wiped)
		c.Restart(wiped)
		c.Kill(owner) // the only one that has the values: the other two must not be a majority
		c.Heal()
		wantNoMajority := func(when string) {
			t.Helper()
			time.Sleep(20 * time.Second) // many elections long
			if _, err := c.Node(behind).ShardAt(1).Get(harness.Within(t, 10*time.Second), "k0"); !errors.Is(err, node.ErrNoQuorum) {
				t.Errorf("get %s the wiped node has joined: got %v, want ErrNoQuorum", when, err)
			}
		}
		wantNoMajority("before")
		c.Restart(owner)
		c.Await("the wiped node to join", func() bool { return c.Node(wiped).Status().Cluster != "" })
		if id := c.Node(wiped).ID(); id == old {
			t.Errorf("the wiped node is %s still", id)
		}
		for _, sh := range c.Node(wiped).Status().Shards {
			if slices.Contains(sh.Replicas, c.Node(wiped).ID()) || !slices.Contains(sh.Replicas, old) {
				t.Errorf("shard %d: replicas %v, want the lost one and not the new node's", sh.Shard, sh.Replicas)
			}
		}
		harness.WantValues(t, c, behind, 5)
		harness.WantValues(t, c, wiped, 5)
		c.Kill(owner)
		wantNoMajority("after")
		c.Restart(owner)
	})
}

// All nodes return at different addresses with their original seeds and Bootstrap setting: in any
// order, rolling or all at once. Addresses also pass from one node to another.
//
// See https://github.com/lni/dragonboat/issues/140.
func TestRestart_AllAtNewAddresses(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			o := &nodetest.Options{Bootstrap: nodes, Config: func(_ int, c *node.Config) { c.Join, c.Bootstrap, c.Name = []string{"app.test:7400"}, nodes, "app" }}
			harness.InBubble(t, func(t *testing.T) {
				o := *o
				c := nodetest.New(t, 0, &o)
				var hosts []string
				for i := range nodes {
					hosts = append(hosts, fmt.Sprintf("127.0.0.%d", i+1))
				}
				c.Host("app.test", hosts...)
				for range nodes {
					c.Add(func(c *node.Config) { c.Shards = 1 })
				}
				c.AwaitReady()
				cluster := clustersOf(c)
				putValues(t, c, 5)
				hosts = nil
				for i := range nodes { // rolling
					c.Close(i)
					hosts = append(hosts, fmt.Sprintf("127.2.0.%d", i+1))
					c.Host("app.test", hosts...)
					c.RestartAt(i, hosts[i]+":7400")
					c.AwaitReady()
				}
				for i := range nodes { // at once, the last first, each at another's old address
					c.Kill(i)
				}
				time.Sleep(20 * time.Second)
				for i := nodes - 1; i >= 0; i-- {
					c.RestartAt(i, hosts[(i+1)%nodes]+":7400")
				}
				c.AwaitReady()
				if got := clustersOf(c); !slices.Equal(got, cluster) {
					t.Errorf("clusters: got %v, want %v", got, cluster)
				}
				harness.WantValues(t, c, nodes-1, 5)
			})
		})
	}
}

// A rolling restart that waits only for Ready loses no acknowledged write, because a ready node has
// caught up.
//
// See https://github.com/olric-data/olric/issues/225.
func TestRestart_FastRollingLosesNoWrite(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		keys := 0
		for round := range harness.Scale(4, 20) {
			for i := range 3 {
				if round%2 == 0 {
					c.Shutdown(i)
				} else {
					c.Kill(i)
				}
				at := c.Node((i + 1) % 3).ShardAt(1)
				harness.MustPut(t, at, fmt.Sprintf("k%d", keys), fmt.Sprint(keys))
				keys++
				committed := c.Node(c.AwaitOwner(1)).Status().Shards[1].Applied
				c.Restart(i)
				if err := c.Node(i).Ready(harness.Within(t, time.Minute)); err != nil {
					t.Fatalf("ready: %v", err)
				}
				if got := c.Node(i).Status().Shards[1].Applied; got < committed { // else the next restart could take the majority that has it
					t.Errorf("node %d is ready with %d of %d entries", i, got, committed)
				}
			}
		}
		harness.WantValues(t, c, 0, keys)
	})
}

// After all nodes were killed, a quorum serves as soon as it is up, in any start order and without
// the remaining nodes.
//
// See https://github.com/dotnet/orleans/issues/4734.
func TestRestart_QuorumServesAfterColdStart(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {2, 0}, {1, 2}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				putValues(t, c, 3)
				for i := range 3 {
					c.Kill(i)
				}
				c.Restart(order[0])
				time.Sleep(7 * time.Second)
				c.Restart(order[1])
				began := time.Now()
				harness.WantValues(t, c, order[0], 3)
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("served %v after a majority was up, want 10 s at most", took)
				}
			})
		})
	}
}

// Two nodes with the same name are separate members, and both work.
func TestMembers_SameName(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: func(_ int, c *node.Config) { c.Name = "same" }}, func(t *testing.T, c *nodetest.Cluster) {
		ids := map[string]bool{}
		for m := range c.Node(0).Members() {
			if m.Name == "same" && m.State == node.MemberAlive {
				ids[m.ID] = true
			}
		}
		if len(ids) != 3 {
			t.Errorf("got %d members of the name, want 3", len(ids))
		}
		var wg sync.WaitGroup
		for i := range 3 {
			wg.Go(func() { harness.MustPut(t, c.Node(i).ShardAt(1), fmt.Sprint(i), "") })
		}
		wg.Wait()
	})
}
