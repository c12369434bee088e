//go:build integration

package sweep_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
)

// withOneKey runs f with a daily loop over one key, first on shards and then on a pool. f must set Do.
func withOneKey(t *testing.T, f func(t *testing.T, n *node.Node, l sweep.Loop)) {
	for _, unit := range []string{"Shards", "Pool"} {
		t.Run(unit, func(t *testing.T) {
			harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
				l := sweep.Loop{Name: "billing", Every: 24 * time.Hour, Timeout: time.Hour}
				l.Keys = func(context.Context) ([]string, error) { return []string{"acme"}, nil }
				if unit == "Pool" {
					p, err := pool.Open(t.Context(), c.Node(0), "workers", 1)
					if err != nil {
						t.Fatal(err)
					}
					l.Pool = p
				}
				f(t, c.Node(0), l)
			})
		})
	}
}

// Health names a loop that has ended with the context of a start-up hook.
func TestLoop_Run_Deadline(t *testing.T) {
	withOneKey(t, func(t *testing.T, n *node.Node, l sweep.Loop) {
		l.Do = func(context.Context, sweep.Part, string) error { return nil }
		errSlow := errors.New("the start is too slow")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 15*time.Second, errSlow)
		defer cancel()
		err := l.Run(ctx, n)
		harness.WantErr(t, "Run", err, errSlow)
		harness.WantErr(t, "Run", err, context.DeadlineExceeded)
		got, want := harness.Warnings(t, n), `"billing" has stopped at the deadline`
		if !strings.Contains(got, want) || strings.Count(got, "has stopped") != 1 {
			t.Errorf("got the warnings %q, want only %q", got, want)
		}
	})
}

// Health reports a long wait for a lock in Do, and a stop ends that wait as a cancellation.
func TestLoop_Do_WaitsForLock(t *testing.T) {
	withOneKey(t, func(t *testing.T, n *node.Node, l sweep.Loop) {
		harness.MustLock(t, n.ShardAt(1), "ledger")
		result := make(chan error, 1)
		l.Do = func(ctx context.Context, p sweep.Part, _ string) error {
			_, err := p.Shard().Lock(ctx, "ledger", nil)
			result <- err
			return err
		}
		go l.Run(t.Context(), n) // Stops with the node.
		time.Sleep(6 * time.Minute)
		got := harness.Warnings(t, n)
		if !strings.Contains(got, `loop "billing" in`) || !strings.Contains(got, `has waited over five minutes for lock "ledger"`) {
			t.Errorf("got the warnings %q, want one that names the loop and the lock", got)
		}
		harness.WantErr(t, "Shutdown", n.Shutdown(t.Context()), nil)
		err := <-result
		harness.WantErr(t, "Lock", err, context.Canceled)
		harness.WantErr(t, "Lock", err, node.ErrHandedOver)
	})
}

// A finished round is not repeated after the program has deleted all its records.
func TestLoop_Run_AfterDeletePrefix(t *testing.T) {
	withOneKey(t, func(t *testing.T, n *node.Node, l sweep.Loop) {
		var calls atomic.Int32
		l.Do = func(context.Context, sweep.Part, string) error {
			calls.Add(1)
			return nil
		}
		for range 2 {
			harness.WantErr(t, "Run", l.Run(harness.Within(t, 30*time.Second), n), context.DeadlineExceeded)
			_, _, err := n.ShardAt(1).DeletePrefix(t.Context(), "")
			harness.WantErr(t, "DeletePrefix", err, nil)
		}
		if got := calls.Load(); got != 1 {
			t.Errorf("got %d calls of Do, want 1", got)
		}
	})
}
