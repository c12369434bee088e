//go:build integration

package ownership_test

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// While two of a shard's three replicas are being replaced, the third becomes unable to own it. One
// of the two, which still vote, takes over.
func TestTakeover_ByReplicaThatIsLeaving(t *testing.T) {
	var gates [5]harness.Gate
	o := &nodetest.Options{Shards: 1, Env: func(i int, e *env.Env) { e.Raft = &gates[i] }}
	harness.Run(t, 5, o, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		replicas := func() []string { return c.Node(owner).Status().Shards[1].Replicas }
		had := replicas()
		for _, i := range harness.Others(c, owner) {
			if !slices.Contains(had, c.Node(i).ID()) {
				c.Drop(owner, i) // a new replica there does not catch up soon
				continue
			}
			c.MayFail(i)
			if err := c.Node(owner).Remove(harness.Within(t, 20*time.Second), c.Node(i).ID()); err != nil {
				t.Fatal(err)
			}
		}
		c.Await("the new layout", func() bool {
			return !slices.ContainsFunc(replicas(), func(id string) bool { return id != c.Node(owner).ID() && slices.Contains(had, id) })
		})
		gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			if e.GetClaim() == nil {
				return next()
			}
			return raft.ErrNotAppended
		})
		c.StepClock(owner, 10*time.Second)
		began := time.Now()
		c.Await("another owner", func() bool { i := c.Owner(1); return i >= 0 && i != owner })
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("the shard had no owner for %v", took)
		}
	})
}
