//go:build !race

// One client writes over 100 MiB, which is slow enough without the race detector.

package node_test

import (
	"strings"
	"sync/atomic"
	"testing"

	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
)

// receivingFS tells of each state that has been received in whole.
type receivingFS struct {
	raftvfs.FS
	received func()
}

func (f receivingFS) Rename(from, to string) error {
	if strings.HasSuffix(from, ".receiving") {
		f.received()
	}
	return f.FS.Rename(from, to)
}

// A replica that lacks more than the log has is sent the state, and only once, though it then falls behind by more than a log usually keeps (case 101).
func TestCase101_LogLastsForWhoWasSentTheState(t *testing.T) {
	var received atomic.Int32
	o := &nodetest.Options{
		Config: func(_ int, c *node.Config) { c.History = 100 },
		Env:    func(_ int, e *env.Env) { e.RaftFS = receivingFS{e.RaftFS, func() { received.Add(1) }} },
	}
	bubble(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled() // another leader would have a short log
		owner := c.AwaitOwner(1)
		slow := others(c, owner)[0]
		miss := func() { // 56 MiB: a log is cut when it has 48
			for _, i := range others(c, slow) {
				c.Reject(slow, i) // else what is sent would wait in the connection
			}
			for range 112 {
				if _, err := c.Node(owner).ShardAt(1).Put(t.Context(), "k", make([]byte, 512<<10), nil); err != nil {
					t.Fatal(err)
				}
			}
			c.Heal()
		}
		applied := func(i int) uint64 { return c.Node(i).Status().Shards[1].Applied }
		catchUp := func() { c.Await("the replica to catch up", func() bool { return applied(slow) >= applied(owner) }) }
		miss()
		catchUp()
		mustPut(t, c.Node(owner).ShardAt(1), "k", "") // comes by the log, so the leader knows that the state has arrived: else it rightly sends it again
		catchUp()
		miss()
		catchUp()
		if n := received.Load(); n != 1 {
			t.Errorf("the state was sent %d times, want once", n)
		}
	})
}
