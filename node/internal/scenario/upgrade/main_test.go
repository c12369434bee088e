//go:build integration

package upgrade_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func TestMain(m *testing.M) { harness.Main(m) }

const (
	wait  = time.Minute     // replaces the 72 hours
	slack = 8 * time.Second // covers a failover and the spread of a raise
)

type cluster struct {
	*nodetest.Cluster
	t *testing.T
}

// run starts a cluster, by default at format 6 and with the short wait.
func run(t *testing.T, nodes int, o nodetest.Options, test func(t *testing.T, c cluster)) {
	t.Helper()
	if o.UpgradeWait == 0 {
		o.UpgradeWait = wait
	}
	if o.Formats == nil {
		o.Formats = slices.Repeat([]uint32{6}, 10)
	}
	harness.Run(t, nodes, &o, func(t *testing.T, c *nodetest.Cluster) { test(t, cluster{c, t}) })
}

func (c cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// roll restarts the nodes one at a time with a binary that supports the format.
func (c cluster) roll(format uint32, nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		c.Shutdown(i)
		c.start(format, i)
		c.AwaitReady()
	}
}

func (c cluster) start(format uint32, nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		c.Binary(i, format)
		c.Restart(i)
	}
}

// follower returns a node that does not own the system shard. All nodes must be running.
func (c cluster) follower() int { return (slices.IndexFunc(c.Nodes(), ownsSystemShard) + 1) % c.Len() }

func ownsSystemShard(n *node.Node) bool { return n.Status().Shards[0].Owned }

func (c cluster) status() node.UpgradeStatus {
	c.t.Helper()
	s, err := c.Nodes()[0].UpgradeStatus(c.t.Context())
	c.must(err)
	return s
}

func (c cluster) wantRemaining(low, high time.Duration) {
	c.t.Helper()
	time.Sleep(2 * time.Second)
	if s := c.status(); s.Remaining < low {
		c.t.Fatalf("the wait is too short: got %+v, want at least %v", s, low)
	} else if s.Remaining > high {
		c.t.Fatalf("the wait is too long: got %+v, want at most %v", s, high)
	}
}

func (c cluster) wantFormat(format uint32) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if got, want := n.ClusterFormat(), min(format, n.Status().BinaryFormat); got > want {
			c.t.Fatalf("%s: the format has risen early: got %d, want %d", n.Name(), got, want)
		} else if got < want {
			c.t.Fatalf("%s: the format has not risen: got %d, want %d", n.Name(), got, want)
		}
	}
}

// wantRise checks that the cluster moves from the previous format to this format after about d.
func (c cluster) wantRise(format uint32, d time.Duration) {
	c.t.Helper()
	time.Sleep(d - slack)
	c.wantFormat(format - 1)
	time.Sleep(2 * slack)
	c.wantFormat(format)
}

// wantObstacle checks that the status and the refusal of FinishUpgrade both give the reason.
func (c cluster) wantObstacle(reason string) {
	c.t.Helper()
	time.Sleep(2 * time.Second)
	err := c.Nodes()[0].FinishUpgrade(c.t.Context())
	if err == nil || !strings.Contains(err.Error(), reason) {
		c.t.Fatalf("FinishUpgrade: got %v, want a refusal with %q", err, reason)
	}
	harness.WantErr(c.t, "FinishUpgrade", err, node.ErrConflict)
	if s := c.status(); !strings.Contains(strings.Join(s.Obstacles, ";"), reason) {
		c.t.Fatalf("got the status %+v, want the obstacle %q", s, reason)
	}
}

func (c cluster) health() node.Health {
	c.t.Helper()
	h, err := c.Nodes()[0].Health(c.t.Context())
	c.must(err)
	return h
}

// wantNoWrites checks that no record of the system shard changes for a while.
func (c cluster) wantNoWrites() {
	c.t.Helper()
	before := c.health().Shards[0].Revision
	time.Sleep(2 * time.Minute)
	if after := c.health().Shards[0].Revision; after != before {
		c.t.Errorf("an idle system shard went from revision %d to %d", before, after)
	}
}
