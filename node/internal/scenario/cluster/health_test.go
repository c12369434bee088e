//go:build integration

package cluster_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// awaitVerdict returns the first Health of n that has the verdict.
func awaitVerdict(t *testing.T, c *nodetest.Cluster, n *node.Node, want node.Verdict) (h node.Health) {
	t.Helper()
	c.Await("the verdict is "+string(want), func() bool {
		var err error
		h, err = n.Health(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return h.Verdict == want
	})
	return h
}

func hasEvent(n *node.Node, kind node.TimelineKind, member string) bool {
	return slices.ContainsFunc(n.Timeline(), func(e node.TimelineEvent) bool { return e.Kind == kind && e.Member.Name == member })
}

// The verdict and the failure tolerance follow failures and recoveries, also on a node without
// replicas. A failed node without replicas does not count.
func TestHealth_FollowsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 5, &nodetest.Options{Shards: 2, NoReplicas: 2})
		c.AwaitSettled()
		n := c.Node(3)
		c.Kill(4)
		c.Await("the client has failed", func() bool { return hasEvent(n, node.TimelineFailed, "node-4") })
		h, err := n.Health(t.Context())
		if err != nil || h.Verdict != node.VerdictHealthy || h.FailureTolerance != 1 || len(h.Shards) != 3 || h.Members[0].Replicas != 3 {
			t.Fatalf("got %+v, %v; want a healthy cluster that tolerates 1 failure", h, err)
		}

		owner := c.Owner(1)
		name := c.Node(owner).Name()
		c.Kill(owner)
		c.Await("the owner has failed", func() bool { return hasEvent(n, node.TimelineFailed, name) })
		h = awaitVerdict(t, c, n, node.VerdictDegraded)
		want := "node " + name + " has failed: start " + name + " again"
		if len(h.Problems) != 1 || !strings.HasPrefix(h.Problems[0], want) || h.FailureTolerance != 0 {
			t.Errorf("got tolerance %d and the problems %q, want 0 and only %q", h.FailureTolerance, h.Problems, want)
		}
		if !slices.ContainsFunc(n.Timeline(), func(e node.TimelineEvent) bool {
			return e.Kind == node.TimelineOwner && e.Previous.Name == name && slices.Contains(e.Shards, 1)
		}) {
			t.Errorf("the timeline lacks the new owner of shard 1: %+v", n.Timeline())
		}

		second := (owner + 1) % 3
		c.Kill(second)
		h = awaitVerdict(t, c, n, node.VerdictUnavailable)
		if h.FailureTolerance != 0 || !strings.Contains(h.Problems[0], "no owner") {
			t.Errorf("got tolerance %d and problems %q, want 0 and shards without an owner", h.FailureTolerance, h.Problems)
		}

		c.Restart(owner)
		c.Restart(second)
		h = awaitVerdict(t, c, n, node.VerdictHealthy)
		if h.FailureTolerance != 1 {
			t.Errorf("after the restarts: got tolerance %d, want 1", h.FailureTolerance)
		}
	})
}

// A node drains another node by name, and learns what blocks the drain.
func TestDrainNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitSettled()
		n := c.Node(0)
		_, err := n.FindMember("nobody")
		harness.WantErr(t, "find an unknown name", err, node.ErrNotFound)
		harness.WantErr(t, "drain an unknown node", n.DrainNode(t.Context(), "nobody"), node.ErrNotFound)
		target, err := n.FindMember("node-2")
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := n.DrainNode(ctx, target.ID); err == nil || !strings.Contains(err.Error(), "start another") {
			t.Errorf("without a spare node: got %v, want the obstacle", err)
		}
		c.Add(func(c *node.Config) { c.Name = "node-2" })
		if err := n.DrainNode(t.Context(), target.ID); err != nil || c.Node(2).Status().Drain != node.DrainComplete {
			t.Fatalf("with a spare node: got %v and the state %q, want a complete drain", err, c.Node(2).Status().Drain)
		}
		for _, kind := range []node.TimelineKind{node.TimelineDraining, node.TimelineReplicaAdded, node.TimelineReplicaRemoved} {
			if !hasEvent(n, kind, "node-2") {
				t.Errorf("the timeline has no event %q: %+v", kind, n.Timeline())
			}
		}

		_, err = n.FindMember("node-2")
		harness.WantErr(t, "find a name that two live nodes have", err, node.ErrConflict)
		c.Shutdown(2)
		c.Await("the name means the replacement", func() bool {
			m, _ := n.FindMember("node-2")
			return m.ID == c.Node(3).ID()
		})
		harness.WantErr(t, "drain a node that is down", n.DrainNode(t.Context(), target.ID), node.ErrConflict)
	})
}
