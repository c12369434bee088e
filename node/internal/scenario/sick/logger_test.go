//go:build integration

package sick_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// atLine is a logger that calls do, once it is set, at one particular message. It ignores all other
// messages, because each node receives the dragonboat logs of the whole cluster.
type atLine struct {
	slog.Handler
	message string
	do      atomic.Pointer[func()]
}

func (l *atLine) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

func (l *atLine) Handle(_ context.Context, r slog.Record) error {
	if do := l.do.Load(); do != nil && r.Message == l.message {
		(*do)()
	}
	return nil
}

func (l *atLine) options() *nodetest.Options {
	return &nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = node.SlogLogger(slog.New(l)) }}
}

// A hanging logger, such as one with a full pipe, blocks neither an owner's work, nor the release
// of a dead or departing node's locks, nor the errors about a full disk.
func TestNode_LoggerHangs(t *testing.T) {
	const nearlyFull = "disk is nearly full: shards that this node owns reject new records: free some space"
	for _, message := range []string{"owns shard", "sessions expire", "handed over", nearlyFull} {
		t.Run(message, func(t *testing.T) {
			log := &atLine{message: message}
			harness.Run(t, 3, log.options(), func(t *testing.T, c *nodetest.Cluster) {
				var wg sync.WaitGroup
				defer wg.Wait()
				goesOn := make(chan struct{})
				defer close(goesOn)
				hang := func() { <-goesOn }
				log.do.Store(&hang)
				owner := c.AwaitOwner(1)
				rest := harness.Others(c, owner)
				switch message {
				case "owns shard":
					c.StepClock(owner, harness.OwnerLease)
				case "sessions expire":
					harness.MustLock(t, c.Node(rest[0]).ShardAt(1), "l")
					c.Kill(rest[0])
				case "handed over":
					harness.MustLock(t, c.Node(owner).ShardAt(1), "l")
					wg.Go(func() { c.Shutdown(owner) }) // stops when the node is shut down
				case nearlyFull:
					for _, i := range rest {
						c.Disk(i).Low(true)
					}
					time.Sleep(5 * time.Second) // until the owner has heard of it
					_, err := c.Node(owner).ShardAt(1).Put(t.Context(), "k", []byte("v"), nil)
					harness.WantErr(t, "put while the other disks are nearly full", err, node.ErrNoSpace)
				}
				if _, err := c.Node(rest[1]).ShardAt(1).Lock(harness.Within(t, 15*time.Second), "l", nil); err != nil {
					t.Errorf("lock: %v", err)
				}
			})
		})
	}
}

// An Own call that starts or ends during shutdown logs no warning, because the other nodes already
// know that the node is leaving.
func TestNode_Own_WhileLeaving(t *testing.T) {
	log := &atLine{message: "cannot gossip whether Own runs"}
	harness.Run(t, 3, log.options(), func(t *testing.T, c *nodetest.Cluster) {
		warned := func() { t.Error("the node warns that it cannot gossip") }
		log.do.Store(&warned)
		n := c.Node(0)
		var wg sync.WaitGroup
		wg.Go(func() { c.Shutdown(0) })    // stops when the node is shut down
		time.Sleep(500 * time.Millisecond) // it owns nothing any more, and tells the others that it leaves
		err := n.Own(t.Context(), &node.OwnOptions{Max: 1}, func(context.Context, node.Ownership) error { return nil })
		harness.WantErr(t, "own", err, node.ErrClosed)
		wg.Wait()
	})
}

// stuck is a logger that blocks from dragonboat's first message until the test releases it.
type stuck struct {
	slog.Handler
	hangs  atomic.Bool
	goesOn chan struct{}
}

func (s *stuck) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelDebug }

func (s *stuck) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "logger" && a.Value.String() == "raft" {
			s.hangs.Store(true)
		}
		return true
	})
	if s.hangs.Load() {
		<-s.goesOn
	}
	return nil
}

// A hanging logger blocks neither dragonboat nor Close.
func TestNode_LoggerHangsInRaft(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		log := &stuck{goesOn: make(chan struct{})}
		defer close(log.goesOn)
		c := nodetest.New(t, 3, &nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = node.SlogLogger(slog.New(log)) }})
		c.AwaitReady()
		if !log.hangs.Load() {
			t.Fatal("the Raft library has said nothing")
		}
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		c.Close(0)
		harness.MustPut(t, c.Node(1).ShardAt(1), "k", "w")
	})
}
