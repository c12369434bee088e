//go:build integration

package sick_test

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An ephemeral node drains from the moment at which its replicas vote, although it is not ready yet.
func TestNode_Shutdown_EphemeralDuringBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks [3]vfs.FS
		var dirs [3]string
		c := nodetest.New(t, 3, &nodetest.Options{
			Config: func(i int, c *node.Config) { c.Ephemeral, dirs[i] = true, c.Dir },
			Env:    func(i int, e *env.Env) { disks[i] = e.FS },
		})
		started := regexp.MustCompile(`"started":\s*true`)
		for state := []byte{}; !started.Match(state); time.Sleep(time.Millisecond) {
			f, err := disks[0].Open(disks[0].PathJoin(dirs[0], "node.json"))
			if err != nil {
				t.Fatal(err)
			}
			state, _ = io.ReadAll(f)
			f.Close()
		}
		if err := c.Node(0).Shutdown(harness.Within(t, 9*time.Second)); err == nil || !strings.Contains(err.Error(), "re-replicated") {
			t.Errorf("got %v, want an error about the replicas", err)
		}
		c.Close(0)
	})
}
