//go:build integration

package compat_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A released node without TokensFromClock blocks a bootstrap with that setting, and takes part once it
// has the setting. The cluster then keeps its tokens from the clock without the setting.
func TestMixed_TokensFromClock(t *testing.T) {
	rig.Require(t)
	tree, old := rig.BuildTree(t), rig.BuildRelease(t)
	with, without := rig.Config{"Shards": 2, "TokensFromClock": true}, rig.Config{"Shards": 2}
	c := rig.Stopped(t, 3)
	c.Start(0, tree, with)
	c.Start(1, tree, with)
	c.Start(2, old, without)
	c.Await("the reason why no cluster forms", func() bool {
		log, _ := os.ReadFile(c.Dir(0) + ".log")
		return strings.Contains(string(log), "does not have TokensFromClock")
	})
	c.Kill(2)
	c.Start(2, old, with)
	c.AwaitReady()

	load := c.StartLoad()
	for i := range c.Len() {
		load.Restart(i, c.Stop, old, without)
	}
	load.Verify()
	for i := range c.Len() {
		if token := node.Token(c.Must(i, protocol.Request{Op: "lock", Key: fmt.Sprint("last ", i)}).Number); token.Era() == 0 {
			t.Errorf("node %d: got the token %d, want one from the clock", i, token)
		}
	}
}
