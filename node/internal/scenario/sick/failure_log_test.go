//go:build integration

package sick_test

import (
	"context"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// lastLine is a logger that calls a function when a node or its store logs a failure. It ignores
// all other messages, because each node receives the dragonboat logs of the whole cluster.
type lastLine struct {
	slog.Handler
	do func() // set before anything fails
}

func (l *lastLine) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelError }

func (l *lastLine) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "node failed" || r.Message == "store failed" {
		l.do()
	}
	return nil
}

// A hanging logger, such as one that writes to the same disk, does not hide a disk failure. A
// logger may also close the node.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestLogger_DoesNotHideDiskFailure(t *testing.T) {
	for name, closes := range map[string]bool{"Hangs": false, "Closes": true} {
		t.Run(name, func(t *testing.T) {
			var log lastLine
			o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = node.SlogLogger(slog.New(&log)) }}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				i := c.AwaitOwner(1)
				n, goesOn := c.Node(i), make(chan struct{})
				log.do = func() {
					if closes {
						_ = n.Close() // says the same
					} else {
						<-goesOn
					}
				}
				c.MayFail(i)
				c.Disk(i).Fail(syscall.EIO)
				harness.MustPut(t, c.Node((i+1)%3).ShardAt(1), "k", "v")
				select {
				case <-n.Done():
				case <-time.After(10 * time.Second):
					t.Error("the node is not done 10 s after its disk has failed")
				}
				harness.WantErr(t, "node", n.Err(), syscall.EIO)
				close(goesOn)
			})
		})
	}
}
