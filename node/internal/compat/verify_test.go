//go:build integration

package compat_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// The record limitsKey lacks one field of protocol.Limits, has a zero in another, and replaces a map.
const (
	limitsKey    = "limits"
	storedLimits = `{"Rate": 0, "Plans": {"gold": 5}}`
)

func wantLimits(t *testing.T, got protocol.Limits) {
	t.Helper()
	want := protocol.Limits{Burst: protocol.DefaultLimits().Burst, Plans: map[string]int{"gold": 5}}
	if !cmp.Equal(got, want) {
		t.Errorf("%s over the defaults: got %+v, want %+v", storedLimits, got, want)
	}
}

func checkLimits(t *testing.T, n *node.Node) {
	t.Helper()
	limits := node.Typed[protocol.Limits]{Shard: n.Shard(limitsKey), Decode: node.DecodeWithDefaults(protocol.DefaultLimits())}
	got, _, err := limits.Get(t.Context(), limitsKey)
	must(t, err)
	wantLimits(t, got)
}

// verifyAll has node i run checks until a check has covered every node and shard. No check may find damage.
// It returns the time that the cluster has stored.
func verifyAll(t *testing.T, c *rig.Cluster, i, shards int) time.Time {
	t.Helper()
	await(t, c, i, "verify", "", func(r node.VerifyReport) bool {
		if len(r.Damaged) > 0 {
			t.Errorf("check by node %d: got %+v, want no damage", i, r)
		}
		return len(r.Skipped) == 0 && r.NodesScrubbed == c.Len() && r.ShardsCompared == shards+1
	})
	return await(t, c, i, "last-verified", "", func(at time.Time) bool { return !at.IsZero() })
}

// checkVerified checks that the cluster remembers a release's check, and finds no damage in its files.
func checkVerified(t *testing.T, n *node.Node, want time.Time) {
	t.Helper()
	if got, err := n.LastVerified(t.Context()); err != nil || !got.Equal(want) {
		t.Errorf("LastVerified: got %v, %v, want %v", got, err, want)
	}
	if got, err := n.Verify(t.Context(), nil); err != nil || len(got.Damaged) > 0 || got.ShardsCompared == 0 {
		t.Errorf("Verify: got %+v, %v, want a comparison without damage", got, err)
	}
}

// A release and the working tree compare each other's replicas and read each other's result. They also
// see each other's Config.Release, and give a record the same defaults.
func TestMixed_VerifyAndRelease(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const shards = 2
	release, c := rig.BuildRelease(t), rig.Stopped(t, 3)
	want := map[string]string{}
	for i, binary := range []string{release, rig.BuildTree(t), release} {
		name := fmt.Sprint("v", i)
		want[fmt.Sprint("node-", i)] = name
		c.Start(i, binary, rig.Config{"Shards": shards, "Release": name})
	}
	c.AwaitReady()
	c.Must(0, protocol.Request{Op: "put", Key: limitsKey, Value: storedLimits})

	for i := range 2 {
		ended := verifyAll(t, c, i, shards)
		await(t, c, 1-i, "last-verified", "", ended.Equal)
		await(t, c, i, "status", "", func(s node.Status) bool {
			got := map[string]string{}
			for _, m := range s.Members {
				got[m.Name] = m.Release
			}
			return cmp.Equal(got, want)
		})
		wantLimits(t, await(t, c, i, "get-limits", limitsKey, func(protocol.Limits) bool { return true }))
	}
}
