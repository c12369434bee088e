//go:build integration

package compat_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// Health works with the nodes of each release. DrainNode drains them, or says why it cannot.
func TestMixed_OperateOldNodes(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	for _, version := range rig.Releases(t) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			operate(t, version)
		})
	}
}

func operate(t *testing.T, version string) {
	c := rig.New(t, 4, rig.BuildRelease(t, version), rig.Config{"Shards": 2})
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
	var want error
	if version == oldestRelease {
		want = errors.ErrUnsupported
	}
	if err := n.DrainNode(ctx, h.Shards[1].Owner); !errors.Is(err, want) {
		t.Errorf("drain a node of the release: got %v, want %v", err, want)
	}
}
