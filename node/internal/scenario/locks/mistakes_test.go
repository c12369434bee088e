//go:build integration

package locks_test

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The nil result of a failed try is not held.
func TestHold_NilIsNotHeld(t *testing.T) {
	var (
		lock   *node.Lock
		permit *node.Permit
		leader *node.Leadership
	)
	ctx := t.Context()
	harness.WantErr(t, "Unlock", lock.Unlock(ctx), node.ErrNotHeld)
	harness.WantErr(t, "Release", permit.Release(ctx), node.ErrNotHeld)
	harness.WantErr(t, "Resign", leader.Resign(ctx), node.ErrNotHeld)
	harness.WantErr(t, "Proclaim", leader.Proclaim(ctx, nil), node.ErrNotHeld)
	harness.WantErr(t, "Transfer", leader.Transfer(ctx, "node"), node.ErrNotHeld)
}

// lockBoth takes two locks, a second apart.
func lockBoth(ctx context.Context, s *node.Shard, first, second string) error {
	for _, name := range []string{first, second} {
		lock, err := s.Lock(ctx, name, nil)
		if err != nil {
			return err
		}
		defer lock.Unlock(ctx)
		syncx.Sleep(ctx, time.Second)
	}
	return nil
}

// Health names the functions of schedules, Lead and RunOnce that are in a deadlock.
func TestNode_Health_Deadlock(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		s := n.ShardAt(1)
		// All goroutines stop with the test.
		go cron.Run(ctx, n, "charge", cron.Every(time.Minute), nil, func(ctx context.Context, _ cron.Job) error { return lockBoth(ctx, s, "account", "ledger") })
		go cron.Run(ctx, n, "refund", cron.Every(time.Minute), nil, func(ctx context.Context, _ cron.Job) error { return lockBoth(ctx, s, "ledger", "account") })
		go s.Lead(ctx, "chief", func(ctx context.Context, _ *node.Leadership) error { return lockBoth(ctx, s, "a", "a") })
		go s.RunOnce(ctx, "import", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) { return nil, lockBoth(ctx, s, "b", "b") })
		time.Sleep(7 * time.Minute)
		got := harness.Warnings(t, n)
		for _, want := range []string{
			`cron schedule "charge" has waited over five minutes for lock "ledger"`,
			`cron schedule "refund" has waited over five minutes for lock "account"`,
			`Lead "chief" has waited over five minutes for lock "a"`,
			`RunOnce "import" has waited over five minutes for lock "b"`,
		} {
			if !strings.Contains(got, want) {
				t.Errorf("got the warnings %q, want %q", got, want)
			}
		}
	})
}

// A long wait for a lock without a holder has the alert for work that does not run, because no holder can raise one.
func TestNode_Health_AlertOfLockWait(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, s := t.Context(), c.Node(0).ShardAt(1)
		harness.MustLock(t, s, "held")
		_, err := c.Node(1).ShardAt(1).Lock(ctx, "delayed", &node.LockOptions{Grace: time.Hour})
		harness.WantErr(t, "Lock", err, nil)
		c.Kill(1)
		time.Sleep(time.Minute)
		want := map[string]string{"held": "OarlockLockHeldTooLong", "delayed": "OarlockWorkNotRunning"}
		for name := range want {
			// Stops with the test.
			go s.Lead(ctx, name, func(ctx context.Context, _ *node.Leadership) error {
				_, err := s.Lock(ctx, name, nil)
				return err
			})
		}
		time.Sleep(330 * time.Second)
		h, err := c.Node(0).Health(ctx)
		got := map[string]string{}
		for _, f := range h.Findings {
			if f.Key != "" {
				got[f.Key] = f.Alert
			}
		}
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("got the alerts %v and %v, want %v", got, err, want)
		}
	})
}

// The five minutes of a long wait count for each holder, so Health blames only a holder that is stuck.
func TestNode_Health_LockQueueMoves(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		wantReport := func(when string, want bool) {
			if got := harness.Warnings(t, n); strings.Contains(got, "has waited") != want {
				t.Errorf("%s: got the warnings %q, want a report of a long wait: %v", when, got, want)
			}
		}
		for _, holds := range []time.Duration{3 * time.Minute, 3 * time.Minute, 6 * time.Minute, time.Minute, time.Minute} {
			// Stops with the test.
			go n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
				lock, err := o.Shard().Lock(ctx, "printer", nil)
				if err != nil {
					return err
				}
				syncx.Sleep(ctx, holds)
				return lock.Unlock(ctx)
			})
			time.Sleep(time.Second)
		}
		time.Sleep(330 * time.Second)
		wantReport("under the second holder", false)
		time.Sleep(6 * time.Minute)
		wantReport("under the slow holder", true)
		time.Sleep(time.Minute)
		wantReport("after the slow holder", false)
	})
}
