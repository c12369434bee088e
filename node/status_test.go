package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Nodes that restarted after a member was lost still list it, so that an operator can find its ID
// and remove it.
func TestStatus_LostMember(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		id := c.Node(0).ID()
		for i := range 3 {
			c.Kill(i)
		}
		c.Wipe(0)
		c.Restart(1)
		c.Restart(2)
		c.AwaitOwner(1)
		for _, m := range c.Node(1).Status().Members {
			if m.ID == id && m.State == node.MemberFailed && m.Agreed {
				return
			}
		}
		t.Errorf("the lost node %s is not among the members: %+v", id, c.Node(1).Status().Members)
	})
}

// When a shard has lost its quorum, the remaining node names no owner, and the error from Ready
// names the shard.
func TestStatus_NoOwner(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		rest := harness.Others(c, owner)
		n := c.Node(rest[0])
		if s := n.Status().Shards[1]; s.Owner != c.Node(owner).ID() || s.Token == 0 {
			t.Errorf("status of an owned shard: got %+v, want owner %s", s, c.Node(owner).ID())
		}
		c.Kill(owner)
		c.Kill(rest[1])
		time.Sleep(10 * time.Second)
		if s := n.Status().Shards[1]; s.Owner != "" || s.Token != 0 {
			t.Errorf("status of a shard that has lost its majority: got %+v, want no owner", s)
		}
		err := n.Ready(harness.Within(t, time.Second))
		harness.WantErr(t, "ready", err, node.ErrNoQuorum)
		if !strings.Contains(fmt.Sprint(err), "shard 1:") {
			t.Errorf("ready: got %v, want the shard's number", err)
		}
	})
}
