//go:build integration

package cluster_test

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The runbooks in docs/security.md, in virtual time: adopt a name and a secret, rotate the secret,
// and roll back. Locks on the other nodes survive each restart, and Status shows each node's phase.
func TestMigration_Runbooks(t *testing.T) {
	first, second := node.GenerateSecret(), node.GenerateSecret()
	steps := []struct {
		config node.Config
		phase  node.SecurityPhase
	}{
		{node.Config{Insecure: true}, node.SecurityPlaintext},
		{node.Config{ClusterName: "billing", Secret: first, Insecure: true}, node.SecurityMixed},
		{node.Config{ClusterName: "billing", Secret: first}, node.SecurityEncrypted},
		{node.Config{ClusterName: "billing", Secret: second, OldSecrets: [][]byte{first}}, node.SecurityRotating},
		{node.Config{ClusterName: "billing", Secret: second}, node.SecurityEncrypted},
		{node.Config{ClusterName: "billing", Secret: second, Insecure: true}, node.SecurityMixed},
		{node.Config{Insecure: true}, node.SecurityPlaintext},
	}
	var log harness.Log
	var at [3]int // the step of each node
	o := &nodetest.Options{Config: func(i int, c *node.Config) {
		s := steps[at[i]].config
		c.ClusterName, c.Secret, c.OldSecrets, c.Insecure = s.ClusterName, s.Secret, s.OldSecrets, s.Insecure
		c.Logger = log.Logger(hclog.Warn)
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		for step := 1; step < len(steps); step++ {
			for i := range at {
				holder := c.Node((i + 1) % 3)
				lock, err := holder.ShardAt(1).Lock(t.Context(), "held", nil)
				if err != nil {
					t.Fatal(err)
				}
				c.Shutdown(i)
				at[i] = step
				c.Restart(i)
				c.AwaitReady()
				c.Await("the holder sees each phase", func() bool {
					for m := range holder.Members() {
						k := int(m.Name[len("node-")] - '0')
						if m.State != node.MemberAlive || m.Security != steps[at[k]].phase {
							return false
						}
					}
					return true
				})
				if s := c.Node(i).Status(); s.Security != steps[step].phase || s.Insecure != steps[step].config.Insecure {
					t.Errorf("step %d: got phase %s and Insecure %v", step, s.Security, s.Insecure)
				}
				if err := lock.Check(); err != nil {
					t.Fatalf("step %d, node %d: the lock was lost: %v", step, i, err)
				}
				if err := lock.Unlock(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got := log.Count("Config.Insecure is set"); got != 12 {
			t.Errorf("got %d warnings about Insecure, want one for each of 12 starts", got)
		}
	})
}

// awaitPhase waits until every node reports all three nodes in the phase.
func awaitPhase(c *rig.Cluster, want node.SecurityPhase) {
	for i := range c.Len() {
		c.Await("all nodes are "+string(want), func() bool {
			var status struct {
				Members []struct{ Security node.SecurityPhase }
			}
			c.Status(i, &status)
			n := 0
			for _, m := range status.Members {
				if m.Security == want {
					n++
				}
			}
			return n == c.Len()
		})
	}
}

// Real processes under load go from the previous release to a name and a secret, and then to
// another secret. No lock, write or job is lost.
func TestMixed_AdoptAndRotateSecret(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree, first, second := rig.BuildTree(t), node.GenerateSecret(), node.GenerateSecret()
	c := rig.New(t, 3, rig.BuildRelease(t), rig.Config{"Insecure": true})
	load := c.StartLoad()
	load.AwaitProgress()

	load.Roll(c.Stop, tree, rig.Config{"ClusterName": "billing", "Secret": first, "Insecure": true})
	awaitPhase(c, node.SecurityMixed)
	load.Roll(c.Stop, tree, rig.Config{"ClusterName": "billing", "Secret": first})
	awaitPhase(c, node.SecurityEncrypted)

	load.Roll(c.Stop, tree, rig.Config{"ClusterName": "billing", "Secret": second, "OldSecrets": [][]byte{first}})
	awaitPhase(c, node.SecurityRotating)
	load.Roll(c.Stop, tree, rig.Config{"ClusterName": "billing", "Secret": second})
	awaitPhase(c, node.SecurityEncrypted)
	load.Verify()
}
