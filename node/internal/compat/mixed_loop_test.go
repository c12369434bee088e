//go:build integration

package compat_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A loop that is rolled back in the middle of a round continues that round after the next upgrade.
func TestMixed_LoopSurvivesRollback(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprintf("customer-%02d", i))
	}
	tree, c := rig.BuildTree(t), rig.Stopped(t, 1)
	visits := func(key string) string { return c.Do(0, protocol.Request{Op: "get", Key: key}).Value }
	start := func(binary string) {
		c.Start(0, binary, rig.Config{"Bootstrap": 1, "Shards": 1})
		c.AwaitReady()
	}
	loopUntil := func(key string) {
		start(tree)
		c.Must(0, protocol.Request{Op: "loop", Key: "billing", Value: strings.Join(keys, " ")})
		c.Await("a visit of "+key, func() bool { return visits(key) != "" })
	}
	loopUntil(keys[10])
	c.Stop(0)
	start(rig.BuildRelease(t))
	c.Must(0, protocol.Request{Op: "put", Key: "rolled-back", Value: "yes"})
	c.Stop(0)
	loopUntil(keys[99])
	for _, key := range keys {
		if got := visits(key); got != "1" {
			t.Errorf("%s: got %q visits, want 1", key, got)
		}
	}
}
