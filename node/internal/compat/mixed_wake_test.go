//go:build integration

package compat_test

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// Wake-ups from before and during a rollback start their tasks after the next upgrade, although the release has
// run and synced their set. Keys on demand show that, because nothing else starts them.
func TestMixed_Wake(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const holder, client = 0, 1
	const before, during, synced = tenants.OnDemand + "/before", tenants.OnDemand + "/during", tenants.OnDemand + "/synced"
	tree, c := rig.BuildTree(t), rig.Stopped(t, 2)
	config := rig.Config{"Bootstrap": 1, "Shards": 1}
	restart := func(binary string) {
		c.Stop(holder)
		c.Start(holder, binary, config)
		c.AwaitReady()
		c.Must(holder, protocol.Request{Op: "run-tasks", Key: tenants.OnDemand})
	}
	started := func(s tenants.Start) bool { return s.Token != 0 }
	c.Start(holder, tree, config)
	c.Start(client, tree, rig.Config{"NoReplicas": true, "Bootstrap": 0, "Shards": 0})
	c.AwaitReady()
	c.Must(client, protocol.Request{Op: "wake-task", Key: before})

	restart(rig.BuildRelease(t))
	c.Must(client, protocol.Request{Op: "wake-task", Key: during})
	c.Must(holder, protocol.Request{Op: "sync-tasks", Key: synced, Value: "release"})
	await(t, c, holder, "get", synced, started)
	for _, key := range []string{before, during} {
		if r := c.Do(holder, protocol.Request{Op: "get", Key: key}); r.Value != "" {
			t.Errorf("the release has started %s, so the upgrade shows nothing", key)
		}
	}

	restart(tree)
	await(t, c, holder, "get", before, started)
	await(t, c, holder, "get", during, started)
}
