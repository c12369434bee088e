//go:build integration

package app_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Ephemeral nodes give up no copy during the shutdown delay, because their replacements may be about to start.
func TestService_KeepsCopiesDuringDelay(t *testing.T) {
	for _, tc := range []struct {
		stopped int
		late    time.Duration
	}{{1, 2 * time.Second}, {2, 2 * time.Second}, {2, 4 * time.Second}, {3, 2 * time.Second}} {
		t.Run(fmt.Sprintf("%dAfter%v", tc.stopped, tc.late), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkCopiesDuringDelay(t, tc.stopped, tc.late) })
		})
	}
}

func checkCopiesDuringDelay(t *testing.T, stopped int, late time.Duration) {
	const shards = 2
	c := nodetest.New(t, 3, &nodetest.Options{Shards: shards, Config: func(_ int, c *node.Config) { c.Ephemeral = true }})
	c.AwaitSettled()
	ctx, signal := context.WithTimeout(t.Context(), time.Second)
	defer signal()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for i := range stopped {
		tasks.Go(func() { serveUntil(ctx, t, c.Node(i), true, nil) }) // Stops after the signal.
	}
	<-ctx.Done()
	tasks.Go(func() { // Stops when the replacements run.
		time.Sleep(late)
		for range stopped {
			c.Add(nil)
		}
	})
	for began := time.Now(); time.Since(began) < 3*defaultDelay; time.Sleep(50 * time.Millisecond) {
		for shard := range shards + 1 {
			if got := c.Replicas(shard); len(got) > 0 && len(got) < 3 { // A shard without an owner shows none.
				t.Errorf("after %v, shard %d has copies on the nodes %v, want three copies", time.Since(began), shard, got)
				return
			}
		}
	}
}
