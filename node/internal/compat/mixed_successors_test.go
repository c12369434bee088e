//go:build integration

package compat_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/planner"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// The working tree plans beside two processes of a release, and spreads the successors. No shard
// bounces then, or after a rollback of the planner, and the release hands over in the new order.
func TestMixed_Successors(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree, release := rig.BuildTree(t), rig.BuildRelease(t)
	c := rig.New(t, 3, release, nil)
	plans := 0
	c.Await("the preferred owners", func() bool {
		plans = slices.IndexFunc(shardsOf(c), func(s []node.ShardStatus) bool { return s[0].Owned })
		return plans >= 0 && ownersArePreferred(c)
	})

	restartPlanner := func(binary string) {
		c.Stop(plans)
		c.Start(plans, binary, nil)
		c.AwaitReady()
		c.Await("spread successors and the preferred owners", func() bool { return successorsAreSpread(c) && ownersArePreferred(c) })
		before := placementOf(c)
		time.Sleep(peer.Proven + 3*planner.Interval) // A new planner begins to move shards after this time.
		if diff := cmp.Diff(before, placementOf(c)); diff != "" {
			t.Errorf("shards have moved (-before +after):\n%s", diff)
		}
	}
	restartPlanner(tree)
	restartPlanner(release)

	c.Stop(plans)
	for i := range c.Len() {
		if i != plans {
			await(t, c, i, "status", "", func(s node.Status) bool {
				return len(slices.DeleteFunc(s.Shards[1:], func(x node.ShardStatus) bool { return !x.Owned })) == 3
			})
		}
	}
}

// shardsOf returns each node's view of the shards.
func shardsOf(c *rig.Cluster) (views [][]node.ShardStatus) {
	for i := range c.Len() {
		var status node.Status
		c.Status(i, &status)
		views = append(views, status.Shards)
	}
	return views
}

// placementOf returns the layout and token of each shard that has an owner.
func placementOf(c *rig.Cluster) map[int]node.ShardStatus {
	placement := map[int]node.ShardStatus{}
	for _, s := range slices.Concat(shardsOf(c)...) {
		if s.Owned {
			placement[s.Shard] = node.ShardStatus{Replicas: s.Replicas, Owner: s.Owner, Token: s.Token}
		}
	}
	return placement
}

func ownersArePreferred(c *rig.Cluster) bool {
	placement := placementOf(c)
	for _, s := range placement {
		if s.Owner != s.Replicas[0] {
			return false
		}
	}
	return len(placement) == len(shardsOf(c)[0])
}

// successorsAreSpread reports whether each node sees different successors for the two shards of each owner.
func successorsAreSpread(c *rig.Cluster) bool {
	for _, shards := range shardsOf(c) {
		seen := map[[2]string]bool{}
		for _, s := range shards[1:] {
			seen[[2]string(s.Replicas)] = true
		}
		if len(seen) < len(shards[1:]) {
			return false
		}
	}
	return true
}
