//go:build integration

package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A restart that changes a setting fixed at bootstrap is refused with both values. Settings that
// may change take effect, and nothing gets stuck.
//
// See https://github.com/grafana/mimir/issues/3801.
func TestConfig_ChangedAtRestart(t *testing.T) {
	t.Parallel()
	dir := usedDir(t)
	for want, change := range map[string]func(*node.Config){
		"Config.Shards = 7: the cluster was bootstrapped with 1":   func(c *node.Config) { c.Shards = 7 },
		"Config.Replicas = 5: the cluster was bootstrapped with 3": func(c *node.Config) { c.Replicas, c.Bootstrap = 5, 0 },
	} {
		c := harness.RealConfig(dir)
		change(&c)
		_, err := node.Open(t.Context(), c)
		if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrInvalid with %q", err, want)
		}
	}
	before := harness.MustOpen(t, harness.RealConfig(dir))
	cluster, id := before.Status().Cluster, before.ID()
	harness.MustClose(t, before)
	for i, change := range []func(*node.Config){
		func(c *node.Config) { c.Name, c.Shards, c.Replicas, c.Bootstrap = "renamed", 0, 0, 7 },
		func(c *node.Config) { c.Name, c.Weight, c.MaxMoves, c.History, c.Replicas = "weighty", 9, 3, 500, 3 },
		func(c *node.Config) { c.Name, c.SessionTTL, c.ElectionTimeout = "slow", time.Minute, 2*time.Second },
		func(c *node.Config) { c.Name, c.Zone, c.Tags = "tagged", "z", map[string]string{"a": "b"} },
	} {
		c := harness.RealConfig(dir)
		change(&c)
		n := harness.MustOpen(t, c)
		if err := n.Ready(t.Context()); err != nil {
			t.Fatalf("ready: %v", err)
		}
		if s := n.Status(); cluster != "" && s.Cluster != cluster || s.ID != id || s.Name != c.Name || s.Incarnation != uint64(5+i) {
			t.Errorf("%s: %+v, want node %s of cluster %s, start %d", c.Name, s, id, cluster, 5+i)
		}
		harness.MustClose(t, n)
	}
}

// Nodes that disagree on Shards or Replicas (zero means the default) report both values and do not
// bootstrap, however often they restart. They bootstrap as soon as the odd one is fixed.
//
// See https://github.com/grafana/mimir/issues/3801.
func TestConfig_BootstrapNodesDisagree(t *testing.T) {
	for name, odd := range map[string]func(*node.Config){
		"setting=Shards theirs=2 ours=1":   func(c *node.Config) { c.Shards = 2 },
		"setting=Shards theirs=16 ours=1":  func(c *node.Config) { c.Shards = 0 },
		"setting=Replicas theirs=1 ours=3": func(c *node.Config) { c.Replicas = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			harness.InBubble(t, func(t *testing.T) {
				var book harness.Log
				mended := false
				c := nodetest.New(t, 3, &nodetest.Options{Config: func(i int, c *node.Config) {
					c.Logger = book.Logger(hclog.Info)
					if i == 2 && !mended {
						odd(c)
					}
				}})
				time.Sleep(30 * time.Second)
				c.Close(0)
				c.Restart(0)
				time.Sleep(30 * time.Second)
				book.Want(t, name)
				if got := clustersOf(c); len(got) > 0 || book.Count("proposing a new cluster") > 0 {
					t.Errorf("founded %v after %d proposals, want none", got, book.Count("proposing a new cluster"))
				}
				mended = true
				c.Close(2)
				c.Restart(2)
				backWithin(t, c, 10*time.Second, "mended")
			})
		})
	}
}

// A node that joins with a different value than the cluster's fails, reports both values and does
// not disturb the cluster. With zero, it adopts the cluster's value.
//
// See https://github.com/grafana/mimir/issues/3801.
func TestConfig_JoinerDisagrees(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for want, change := range map[string]func(*node.Config){
			"Config.Shards = 2: the cluster was bootstrapped with 1":   func(c *node.Config) { c.Shards = 2 },
			"Config.Replicas = 5: the cluster was bootstrapped with 3": func(c *node.Config) { c.Replicas = 5 },
		} {
			var n *node.Node
			i := c.Add(change)
			c.MayFail(i)
			c.Await("the node to fail", func() bool { n = c.Node(i); return n.Err() != nil })
			harness.WantErr(t, "the node's error", n.Err(), node.ErrInvalid)
			if !strings.Contains(fmt.Sprint(n.Err()), want) {
				t.Errorf("got %v, want %q", n.Err(), want)
			}
			c.Close(i)
		}
		c.Add(func(c *node.Config) { c.Shards, c.Replicas = 0, 0 })
		c.AwaitReady()
	})
}

// The default session TTL outlasts the death of the shard's owner even with long election timeouts,
// so no other node loses its holds.
func TestConfig_SessionTTL_LongElection(t *testing.T) {
	slow := func(_ int, c *node.Config) { c.ElectionTimeout = 3 * time.Second }
	harness.Run(t, 3, &nodetest.Options{Config: slow}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		l := harness.MustLock(t, c.Node(harness.Others(c, owner)[0]).ShardAt(1), "l")
		c.Kill(owner)
		time.Sleep(20 * time.Second)
		if err := l.Check(); err != nil {
			t.Errorf("a lock, 20 s after another node died that owned its shard: %v", err)
		}
	})
}
