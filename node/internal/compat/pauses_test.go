//go:build integration

package compat_test

import (
	"path"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// pausedTasks has the value of each paused key. The key got that value after the pause, so no run
// has seen the value.
type pausedTasks map[string]string

// pauseTasks pauses one key of each set through node i.
func pauseTasks(t *testing.T, c *rig.Cluster, i int, value string) pausedTasks {
	paused := pausedTasks{}
	for _, set := range allTaskSets() {
		key := set + "/paused"
		c.Must(i, protocol.Request{Op: "put-task", Key: key, Value: "running"})
		await(t, c, i, "get", key, func(s tenants.Start) bool { return s.Value == "running" })
		c.Must(i, protocol.Request{Op: "pause-task", Key: key})
		c.Must(i, protocol.Request{Op: "put-task", Key: key, Value: value})
		paused[key] = value
	}
	return paused
}

// resume checks that no paused task has run, and that each runs once node i has resumed it.
func (p pausedTasks) resume(t *testing.T, c *rig.Cluster, i int) {
	for key, value := range p {
		if got := await(t, c, i, "get", key, func(tenants.Start) bool { return true }); got.Value == value {
			t.Errorf("paused task %s: got the run %+v, want none", key, got)
		}
		c.Must(i, protocol.Request{Op: "resume-task", Key: key})
		await(t, c, i, "get", key, func(s tenants.Start) bool { return s.Value == value })
	}
}

// checkContinues makes the checks of resume in a golden cluster whose sets already run.
func (p pausedTasks) checkContinues(t *testing.T, n *node.Node) {
	for key, value := range p {
		if got := latestStart(t, n, key); got.Value == value {
			t.Errorf("paused task %s: got the run %+v, want none", key, got)
		}
		set, err := tenants.Open(t.Context(), n, path.Dir(key))
		must(t, err)
		must(t, set.Resume(t.Context(), key))
		time.Sleep(3 * time.Second)
		if got := latestStart(t, n, key); got.Value != value {
			t.Errorf("resumed task %s: got the run %+v, want the value %q", key, got, value)
		}
	}
}
