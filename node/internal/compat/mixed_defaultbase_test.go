//go:build integration

package compat_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A cluster that began at the clock's microseconds keeps its numbers, and repeats no ID, while it is
// rolled back to the previous release and upgraded again.
func TestMixed_DefaultBase_Rollback(t *testing.T) {
	rig.Require(t)
	tree, old := rig.BuildTree(t), rig.BuildRelease(t)
	config, began := rig.Config{"Shards": 2}, uint64(time.Now().UnixMicro())
	c := rig.New(t, 3, tree, config)
	load, lastID := c.StartLoad(), began
	for round, binary := range []string{old, tree} {
		for i := range c.Len() {
			id := c.Must(i, protocol.Request{Op: "id", Key: "orders", Count: 1}).Number
			if id <= lastID {
				t.Errorf("node %d: got the ID %d after %d", i, id, lastID)
			}
			lastID = id
			load.Restart(i, c.Stop, binary, config)
			token := c.Must(i, protocol.Request{Op: "lock", Key: fmt.Sprint("round ", round, ", node ", i)}).Number
			if token <= began || token > uint64(time.Now().UnixMicro()) {
				t.Errorf("node %d: got the token %d, want one between %d and the clock", i, token, began)
			}
		}
	}
	load.Verify()
}

// A cluster that the previous release helps to bootstrap also begins at the clock's microseconds.
func TestMixed_DefaultBase_Bootstrap(t *testing.T) {
	rig.Require(t)
	tree, old := rig.BuildTree(t), rig.BuildRelease(t)
	// The node with the lowest UUID proposes. With two clusters, each release is likely to propose once.
	for _, binaries := range [][]string{{tree, tree, old}, {old, old, tree}} {
		began := uint64(time.Now().UnixMicro())
		c := rig.Stopped(t, len(binaries))
		for i, binary := range binaries {
			c.Start(i, binary, rig.Config{"Shards": 1})
		}
		c.AwaitReady()
		for i := range c.Len() {
			base := c.Must(i, protocol.Request{Op: "base", Key: "k"}).Number
			if base < began || base > uint64(time.Now().UnixMicro()) {
				t.Errorf("node %d: got the base %d, want one between %d and the clock", i, base, began)
			}
		}
		for i := range c.Len() {
			c.Kill(i)
		}
	}
}
