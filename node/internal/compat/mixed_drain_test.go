//go:build integration

package compat_test

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// Health works with the nodes of the previous release, and DrainNode drains them.
func TestMixed_OperateOldNodes(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	c := rig.New(t, 4, rig.BuildRelease(t), rig.Config{"Shards": 2})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	n, err := node.Open(ctx, node.Config{
		Name: "operator", Dir: t.TempDir(), Bind: "127.0.0.1:0", Join: []string{c.Addr(0)},
		NoReplicas: true, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	var h node.Health
	c.Await("the cluster is healthy and tolerates a failure", func() bool {
		h, err = n.Health(ctx)
		return err == nil && h.Verdict == node.VerdictHealthy && h.FailureTolerance == 1
	})
	if err := n.DrainNode(ctx, h.Shards[1].Owner); err != nil {
		t.Errorf("drain a node of the release: %v", err)
	}
}
