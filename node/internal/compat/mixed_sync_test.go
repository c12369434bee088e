//go:build integration

package compat_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// A release and the working tree take turns in Set.Sync, and never list at the same time.
func TestMixed_Sync(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const key = tenants.OnShards + "/synced"
	release, c := rig.BuildRelease(t), rig.Stopped(t, 4)
	c.Start(0, release, rig.Config{"Bootstrap": 1, "Shards": 1})
	for i, binary := range []string{release, rig.BuildTree(t), release} {
		c.Start(i+1, binary, rig.Config{"NoReplicas": true, "Bootstrap": 0, "Shards": 0})
	}
	c.AwaitReady()
	runTasks(c, 0, []string{tenants.OnShards})
	name := func(i int) string { return fmt.Sprint("node-", i) }
	for i := 1; i < c.Len(); i++ {
		c.Must(i, protocol.Request{Op: "sync-tasks", Key: key, Value: name(i)})
		if i > 1 {
			rounds := map[string]bool{}
			await(t, c, 0, "get", key, func(s tenants.Start) bool {
				rounds[s.Value] = true
				return len(rounds) > 3
			})
			if r := c.Do(0, protocol.Request{Op: "get", Key: "rounds/" + name(i)}); r.Value != "" {
				t.Errorf("node %d: got %s rounds while node %d syncs, want none", i, r.Value, i-1)
			}
			c.Stop(i - 1)
		}
		await(t, c, 0, "get", key, func(s tenants.Start) bool { return strings.HasPrefix(s.Value, name(i)) })
	}
}
