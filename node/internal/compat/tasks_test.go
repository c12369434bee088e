//go:build integration

package compat_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
	"github.com/oarlock/oarlock/node/nodetest"
)

// taskStarts has the latest run of each task, by key.
type taskStarts map[string]tenants.Start

func allTaskSets() []string { return []string{tenants.OnShards, tenants.InPool, tenants.PerKey} }

func runTasks(c *rig.Cluster, i int, sets []string) {
	for _, set := range sets {
		c.Must(i, protocol.Request{Op: "run-tasks", Key: set})
	}
}

// putTasks gives all tasks a value through node i, and waits until they run with that value. It puts all
// keys first, because a key leaves a broken node only while other keys work on a peer.
func putTasks(t *testing.T, c *rig.Cluster, i int, sets []string, value string) taskStarts {
	var keys []string
	for _, set := range sets {
		for k := range 6 {
			key := fmt.Sprint(set, "/", k)
			c.Must(i, protocol.Request{Op: "put-task", Key: key, Value: value})
			keys = append(keys, key)
		}
	}
	starts := taskStarts{}
	for _, key := range keys {
		starts[key] = await(t, c, i, "get", key, func(s tenants.Start) bool { return s.Value == value })
	}
	return starts
}

func writeTasks(t *testing.T, c *rig.Cluster, sets []string) taskStarts {
	for i := range c.Len() {
		runTasks(c, i, sets)
	}
	return putTasks(t, c, 0, sets, "gold")
}

// startTasks runs all sets on a node until ctx ends.
func startTasks(ctx context.Context, t *testing.T, n *node.Node) {
	for _, name := range allTaskSets() {
		set, err := tenants.Open(ctx, n, name)
		must(t, err)
		must(t, set.Put(ctx, name+"/new", "free"))
		go tenants.Run(ctx, n, set, func(err error) { t.Error(err) }) // Stops with ctx.
	}
}

// checkContinues checks that every task runs again, with its value and a larger token.
func (s taskStarts) checkContinues(t *testing.T, c *nodetest.Cluster) {
	if s == nil {
		return
	}
	for key := range s {
		_, err := c.Node(0).Shard(key).Put(t.Context(), key, []byte("{}"), nil)
		must(t, err)
	}
	for i := range c.Len() {
		startTasks(t.Context(), t, c.Node(i))
	}
	time.Sleep(20 * time.Second)
	for key, before := range s {
		got := latestStart(t, c.Node(0), key)
		if got.Value != before.Value || got.Token <= before.Token {
			t.Errorf("task %s: got %+v after %+v, want the same value and a larger token", key, got, before)
		}
	}
}

func latestStart(t *testing.T, n *node.Node, key string) (start tenants.Start) {
	r, err := n.Shard(key).Get(t.Context(), key)
	must(t, err)
	must(t, json.Unmarshal(r.Value, &start))
	return start
}

// Tasks of each placement follow their values and pauses through an upgrade and a rollback. No token
// falls, and no task runs twice, which would end its worker.
func TestMixed_Tasks(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	release, tree, sets := rig.BuildRelease(t), rig.BuildTree(t), allTaskSets()
	c := rig.New(t, 3, release, nil)
	starts := writeTasks(t, c, sets)
	changes := 0
	change := func(i int) {
		changes++
		for key, got := range putTasks(t, c, i, sets, fmt.Sprint("change ", changes)) {
			if got.Token < starts[key].Token {
				t.Errorf("task %s: got %+v after %+v, want no lower token", key, got, starts[key])
			}
			starts[key] = got
		}
	}
	roll := func(binary string, nodes ...int) {
		for _, i := range nodes {
			paused := pauseTasks(t, c, i, "paused") // One version pauses, and the other resumes.
			c.Stop(i)
			c.Start(i, binary, nil)
			c.AwaitReady()
			runTasks(c, i, sets)
			change(i)
			paused.resume(t, c, i)
		}
	}
	roll(tree, 0, 1, 2)
	roll(release, 0, 1, 2)
}
