package records_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// JSON means the same however an editor saved it. Text in a legacy encoding is refused.
func TestTyped_Encodings(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		for _, value := range []string{"\uFEFF\"aé\"\r\n", "\xff\xfe\"\x00a\x00\xe9\x00\"\x00", "\xfe\xff\x00\"\x00a\x00\xe9\x00\""} {
			harness.MustPut(t, s, "k", value)
			if got, _, err := (node.Typed[string]{Shard: s}).Get(t.Context(), "k"); got != "aé" || err != nil {
				t.Errorf("%q: got %q, %v, want aé", value, got, err)
			}
		}
		harness.MustPut(t, s, "k", "\"caf\xe9\"")
		_, _, err := node.Typed[string]{Shard: s}.Get(t.Context(), "k")
		harness.WantErr(t, "Latin-1 as a string", err, node.ErrBadValue)
		_, _, err = node.Typed[json.RawMessage]{Shard: s}.Get(t.Context(), "k")
		harness.WantErr(t, "Latin-1 as raw bytes", err, nil)
	})
}

// A bad value is logged, and every node's verdict names its key for as long as a Live value is
// affected.
func TestLive_BadValueIsReported(t *testing.T) {
	var log harness.Log
	o := &nodetest.Options{NoReplicas: 2, Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		open := func(i int) {
			_, err := node.Typed[int]{Shard: c.Node(i).ShardAt(1)}.Live(ctx, "rate", 10)
			harness.WantErr(t, "Live", err, nil)
		}
		want := func(when string, verdict node.Verdict, count int, text string) {
			t.Helper()
			time.Sleep(time.Second)
			for i := range c.Len() {
				h, err := c.Node(i).Health(t.Context())
				if err != nil || h.Verdict != verdict || len(h.Problems) != count || !strings.Contains(fmt.Sprint(h.Problems), text) {
					t.Errorf("%s, node %d: got %s, %q, %v, want %s with %q", when, i, h.Verdict, h.Problems, err, verdict, text)
				}
			}
			if got := c.Node(1).BadValues(); len(got) != count || count > 0 && (got[0].Key != "rate" || got[0].Shard != 1) {
				t.Errorf("%s: got %v, want %d bad values", when, got, count)
			}
		}
		s := c.Node(0).ShardAt(1)
		open(1)
		open(1)
		harness.MustPut(t, s, "rate", "6O")
		want("after a bad write", node.VerdictDegraded, 1, `node node-1: the value of key "rate"`)
		log.Want(t, "key=rate")
		open(2)
		want("after a start", node.VerdictDegraded, 1, "nodes node-1, node-2: ")
		harness.MustPut(t, s, "rate", "60")
		want("after a good write", node.VerdictHealthy, 0, "")
		harness.MustPut(t, s, "rate", "")
		want("after an empty write", node.VerdictDegraded, 1, `"rate"`)
		cancel()
		want("without Live values", node.VerdictHealthy, 0, "")
	})
}

// What a service opens at startup outwaits RequestTimeout. If the context ends first, the error says
// that there was no quorum.
func TestStartup_WaitsForQuorum(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(1).ShardAt(1)
		c.Kill(0)
		var wg sync.WaitGroup
		for name, open := range map[string]func(context.Context) error{
			"Live": func(ctx context.Context) error { _, err := node.Typed[int]{Shard: s}.Live(ctx, "k", 0); return err },
			"Initial": func(ctx context.Context) error {
				for _, err := range s.Watch(ctx, "k", &node.WatchOptions{Initial: true}) {
					return err
				}
				return nil
			},
		} {
			wg.Go(func() { // Stops when the quorum is back.
				err := open(harness.Within(t, time.Second))
				harness.WantErr(t, name, err, node.ErrNoQuorum)
				harness.WantErr(t, name, err, context.DeadlineExceeded)
				harness.WantErr(t, name, open(t.Context()), nil)
			})
		}
		time.Sleep(25 * time.Second)
		c.Restart(0)
		wg.Wait()
	})
}

// Calls that a service makes while it serves a request fail after RequestTimeout. So does a watch
// from now on, which would miss the changes made while it waits.
func TestRequestTimeout_WithoutQuorum(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(1).ShardAt(1)
		latch, err := barrier.NewLatch(c.Node(1), "imports", 1)
		harness.WantErr(t, "NewLatch", err, nil)
		c.Kill(0)
		ctx, cancel := context.WithCancel(t.Context()) // A deadline would replace RequestTimeout.
		defer time.AfterFunc(11*time.Second, cancel).Stop()
		var wg sync.WaitGroup
		for name, call := range map[string]func() error{
			"Session":   func() error { _, err := s.Session(ctx, 0); return err },
			"Watch":     func() error { return harness.FirstErr(s.Watch(ctx, "k", nil)) },
			"Remaining": func() error { _, err := latch.Remaining(ctx); return err },
		} {
			wg.Go(func() { // Stops with ctx at the latest.
				err := call()
				harness.WantErr(t, name, err, node.ErrNoQuorum)
				harness.WantErr(t, name, err, context.DeadlineExceeded)
			})
		}
		wg.Wait()
	})
}
