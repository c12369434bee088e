//go:build integration && !race

// One client writes over 100 MiB, which is slow enough without the race detector.

package placement_test

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// receivingFS calls a function whenever a snapshot starts to arrive. The transfer waits for that
// call.
type receivingFS struct {
	raftvfs.FS
	begins func()
}

func (f receivingFS) Create(name string) (raftvfs.File, error) {
	if strings.Contains(name, ".receiving") && strings.HasSuffix(name, ".gbsnap") {
		f.begins()
	}
	return f.FS.Create(name)
}

// A replica that is behind the log receives exactly one snapshot, although its disk is so slow that
// more is written meanwhile than the log normally retains.
//
// See https://github.com/hashicorp/consul/pull/6186.
func TestCatchUp_NeedsOnlyOneSnapshot(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") != "1" {
		t.Skip("set OARLOCK_NIGHTLY=1 to write over 100 MiB")
	}
	harness.InBubble(t, func(t *testing.T) {
		var sent atomic.Int32
		disk := make(chan struct{})
		goOn := sync.OnceFunc(func() { close(disk) })
		defer goOn()
		c := nodetest.New(t, 3, &nodetest.Options{
			Config: func(_ int, c *node.Config) { c.History = 100 },
			Env:    func(_ int, e *env.Env) { e.RaftFS = receivingFS{e.RaftFS, func() { sent.Add(1); <-disk }} },
		})
		c.AwaitSettled()
		owner := c.AwaitOwner(1)
		slow := harness.Others(c, owner)[0]
		outrunLog := func() { // 56 MiB: a log is cut when it has 48
			for range 112 {
				if _, err := c.Node(owner).ShardAt(1).Put(t.Context(), "k", make([]byte, 512<<10), nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, i := range harness.Others(c, slow) {
			c.Reject(slow, i) // else what is sent would wait in the connection
		}
		outrunLog()
		c.Heal()
		c.Await("the state to be sent", func() bool { return sent.Load() > 0 })
		outrunLog()
		goOn()
		applied := func(i int) uint64 { return c.Node(i).Status().Shards[1].Applied }
		c.Await("the replica to catch up", func() bool { return applied(slow) >= applied(owner) })
		if n := sent.Load(); n != 1 {
			t.Errorf("the state was sent %d times, want once", n)
		}
	})
}
