package router

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/timing"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// In a large cluster, a late release searches for a relay only while the owner answers no renewals either.
func TestRouter_FindOwner_SlowOwner(t *testing.T) {
	for name, c := range map[string]struct {
		slowdown                   int
		renewsBefore, renewsDuring bool
		wantRequests               uint64 // including the renewal
		wantRelay                  bool
	}{
		"SlowOwner":    {slowdown: 4, renewsBefore: true, wantRequests: 1},
		"LateRenewal":  {slowdown: 4, renewsDuring: true, wantRequests: 2},
		"SilentOwner":  {slowdown: 4, wantRequests: 2, wantRelay: true},
		"SmallCluster": {slowdown: 1, renewsBefore: true, wantRequests: 3, wantRelay: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := stub.Start(t, 3)
				nodes[1].ServeRPC(t, func(ctx context.Context, r rpc.Request) ([]byte, error) {
					if r.Method != wire.MethodRenew {
						<-ctx.Done()
					}
					return nil, ctx.Err()
				})
				nodes[2].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply { return outcome(wire.Outcome_DONE) })
				r := routerOf(nodes[0], 1, 2)
				r.rt.SetConditions(timing.Conditions{Slowdown: c.slowdown})
				r.releasing.Add(1)
				renew := func() {
					if _, err := r.set.Renew(t.Context(), stub.ID(1), &wire.RenewRequest{}); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Second)
				if c.renewsBefore {
					renew()
				}
				r.findOwner(twoRelays)
				time.Sleep(100 * time.Millisecond)
				if c.renewsDuring {
					renew()
				}
				time.Sleep(10 * time.Second)
				if sent, relayed := r.rt.Stats.RequestsSent.Load(), r.relayed.Load(); sent != c.wantRequests || relayed != c.wantRelay {
					t.Errorf("got %d requests and relay %v, want %d and %v", sent, relayed, c.wantRequests, c.wantRelay)
				}
			})
		})
	}
}
