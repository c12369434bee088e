package compat_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
	"github.com/oarlock/oarlock/node/nodetest"
)

// taskStarts has the latest run of each task, by key.
type taskStarts map[string]tenants.Start

func taskSets() []string { return []string{tenants.OnShards, tenants.InPool} }

func runTasks(c *rig.Cluster, i int) {
	for _, set := range taskSets() {
		c.Must(i, protocol.Request{Op: "run-tasks", Key: set})
	}
}

// putTasks gives all tasks a value through node i, and waits until they run with that value.
func putTasks(t *testing.T, c *rig.Cluster, i int, value string) taskStarts {
	starts := taskStarts{}
	for _, set := range taskSets() {
		for k := range 6 {
			key := fmt.Sprint(set, "/", k)
			c.Must(i, protocol.Request{Op: "put-task", Key: key, Value: value})
			starts[key] = await(t, c, i, "get", key, func(s tenants.Start) bool { return s.Value == value })
		}
	}
	return starts
}

func writeTasks(t *testing.T, c *rig.Cluster) taskStarts {
	for i := range c.Len() {
		runTasks(c, i)
	}
	return putTasks(t, c, 0, "gold")
}

// startTasks runs both sets on a node until ctx ends.
func startTasks(ctx context.Context, t *testing.T, n *node.Node) {
	for _, name := range taskSets() {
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
		r, err := c.Node(0).Shard(key).Get(t.Context(), key)
		must(t, err)
		var got tenants.Start
		must(t, json.Unmarshal(r.Value, &got))
		if got.Value != before.Value || got.Token <= before.Token {
			t.Errorf("task %s: got %+v after %+v, want the same value and a larger token", key, got, before)
		}
	}
}

// Tasks on shards and in a pool follow their values through an upgrade that includes a rollback. No
// token falls, and no task runs twice, which would end its worker.
func TestMixed_Tasks(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree, releases := rig.BuildTree(t), rig.Releases(t)
	for _, version := range releases[slices.Index(releases, firstWithTasks):] {
		t.Run(version, func(t *testing.T) {
			release := rig.BuildRelease(t, version)
			c := rig.New(t, 3, release, nil)
			starts := writeTasks(t, c)
			change := func(i int, value string) {
				for key, got := range putTasks(t, c, i, value) {
					if got.Token < starts[key].Token {
						t.Errorf("task %s: got %+v after %+v, want no lower token", key, got, starts[key])
					}
					starts[key] = got
				}
			}
			for step, restart := range []struct {
				node   int
				binary string
			}{{0, tree}, {1, tree}, {0, release}, {2, tree}, {0, tree}} {
				c.Stop(restart.node)
				c.Start(restart.node, restart.binary, nil)
				c.AwaitReady()
				runTasks(c, restart.node)
				change(restart.node, fmt.Sprint("step ", step))
			}
			c.Await("the format rises", func() bool { return usesFormat(c, fsm.Version) })
			change(1, "upgraded")
		})
	}
}
