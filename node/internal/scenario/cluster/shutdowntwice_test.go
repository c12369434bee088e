//go:build integration

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The peers see a graceful stop if main defers Shutdown beside that of a signal. Their view depends on the
// moment within a round of gossip.
func TestShutdown_SecondCall(t *testing.T) {
	for round := range 8 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
				ctx, n, peer := t.Context(), c.Node(round%3), c.Node((round+1)%3)
				// Stops with the node.
				go n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error {
					<-ctx.Done()
					time.Sleep(200 * time.Millisecond)
					return nil
				})
				deferred := make(chan error, 1)
				go func() { // Stops with the node.
					n.Shard("scheduler").Lead(ctx, "scheduler", func(ctx context.Context, _ *node.Leadership) error {
						<-ctx.Done()
						return context.Cause(ctx)
					})
					signaled, cancel := context.WithCancel(ctx)
					defer cancel()
					if round%2 == 1 { // main passes on the context that the signal has canceled.
						cancel()
					}
					deferred <- n.Shutdown(signaled)
				}()
				time.Sleep(5*time.Second + time.Duration(round)*23*time.Millisecond)
				harness.WantErr(t, "the first call", n.Shutdown(ctx), nil)
				harness.WantErr(t, "the second call", <-deferred, nil)
				time.Sleep(8 * time.Second)
				if m, err := peer.FindMember(n.ID()); m.State != node.MemberLeft {
					t.Errorf("got the state %v, %v, want that the node has left", m.State, err)
				}
			})
		})
	}
}

// A second call returns the error of the first, or closes the node at its own deadline.
func TestShutdown_SecondCall_Result(t *testing.T) {
	errHook := errors.New("the hook has failed")
	for _, tc := range []struct {
		name              string
		timeout, wantTook time.Duration
		wantErr           error
	}{
		{"Waits", time.Minute, 9 * time.Second, errHook},
		{"Deadline", 2 * time.Second, 2 * time.Second, context.DeadlineExceeded},
	} {
		t.Run(tc.name, func(t *testing.T) {
			harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
				n := c.Node(0)
				n.OnShutdown(func(ctx context.Context) error {
					syncx.Sleep(ctx, 10*time.Second)
					return errHook
				})
				go n.Shutdown(t.Context()) // Stops with the node.
				time.Sleep(time.Second)
				began := time.Now()
				harness.WantErr(t, "the second call", n.Shutdown(harness.Within(t, tc.timeout)), tc.wantErr)
				if took := time.Since(began); took < tc.wantTook || took > tc.wantTook+3*time.Second || !syncx.IsClosed(n.Done()) {
					t.Errorf("got a return after %v in the state %v, want a closed node after %v", took, n.Status().State, tc.wantTook)
				}
			})
		})
	}
}
