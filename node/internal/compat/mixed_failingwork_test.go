//go:build integration

package compat_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// A broken node gives its keys to peers of the other version, one of which plans, and waits at the gate. It has
// its keys again after its repair: by an undo if the peers are full, and otherwise by a trial.
func TestMixed_FailingWork(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree, old := rig.BuildTree(t), rig.BuildRelease(t)
	t.Run("UndoBesideOldPeers", func(t *testing.T) {
		f := startBesidePeers(t, old, tree, rig.Config{"Release": "v2"})
		f.awaitRuns("the keys have moved", [3]int{7, 7, 0}, [3]int{7, 7, 0})
		f.awaitRuns("the move is undone", [3]int{7, 7, 0}, [3]int{6, 6, 0})
		f.repair(t)
	})
	t.Run("TrialOfOldNode", func(t *testing.T) {
		f := startBesidePeers(t, tree, old, nil)
		f.awaitRuns("the keys have moved", [3]int{9, 9, 0}, [3]int{9, 9, 0})
		await(t, f.Cluster, 0, "status", "", func(s node.Status) bool {
			return slices.ContainsFunc(s.Members, func(m node.Member) bool { return m.Unfit == node.UnfitWork })
		})
		f.repair(t)
	})
}

// A failingCluster has 18 keys, and its node 2 gets no connections.
type failingCluster struct{ *rig.Cluster }

func startBesidePeers(t *testing.T, peers, broken string, config rig.Config) failingCluster {
	t.Parallel()
	f := failingCluster{rig.New(t, 3, peers, nil)}
	f.Stop(2)
	f.Start(2, broken, config)
	f.AwaitReady()
	for k := range 18 {
		f.Must(0, protocol.Request{Op: "put-task", Key: fmt.Sprint(tenants.PerKey, "/", k), Value: "free"})
	}
	f.Await("node 0 plans", func() bool { return f.runs(0, 18) == 18 })
	f.awaitRuns("each node has its share", [3]int{9, 9, 0}, [3]int{6, 6, 0})
	return f
}

func (f failingCluster) runs(i, limit int) int {
	return int(f.Must(i, protocol.Request{Op: "limit-tasks", Key: tenants.PerKey, Value: fmt.Sprint(limit)}).Number)
}

func (f failingCluster) awaitRuns(what string, limits, want [3]int) {
	f.Await(what, func() bool { return [3]int{f.runs(0, limits[0]), f.runs(1, limits[1]), f.runs(2, limits[2])} == want })
}

func (f failingCluster) repair(t *testing.T) {
	ready := func() bool { return f.Must(2, protocol.Request{Op: "readyz"}).Number == http.StatusOK }
	if ready() {
		t.Error("the broken node is ready")
	}
	f.awaitRuns("all keys work", [3]int{7, 7, 7}, [3]int{6, 6, 6})
	f.Await("the repaired node is ready", ready)
}
