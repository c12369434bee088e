package router

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Releases are retried often during a long outage, to arrive before their session ends, unless
// there are very many.
func TestRouter_MaxBackoff_Releases(t *testing.T) {
	r := &Router{}
	unlock := &wire.OwnerRequest{Ask: &wire.OwnerRequest_Op{Op: &fsmpb.Op{Kind: &fsmpb.Op_Unlock{Unlock: &fsmpb.Unlock{}}}}}
	r.releasing.Store(3)
	if d := r.maxBackoff(unlock, time.Hour); d > 2*base.MaxPause {
		t.Errorf("pause of one of 3: %v", d)
	}
	r.releasing.Store(10000)
	if d := r.maxBackoff(unlock, time.Hour); d < 20*base.MaxPause {
		t.Errorf("pause of one of 10000: %v", d)
	}
}

// A request reaches the only live replica, although other requests keep moving the shared target past it.
func TestRouter_Ask_TriesEveryReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := stub.Start(t, 4)
		r := routerOf(nodes[0], 1, 2, 3)
		for i := range 2 {
			nodes[1+i].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply {
				r.misses.Store(&misses{owner: stub.ID(1), count: 1 - i}) // The other silent replica becomes the target.
				return nil
			})
		}
		var asked atomic.Bool
		nodes[3].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply {
			if !asked.Swap(true) {
				return nil // The first reply is lost, so the request needs a second round.
			}
			return outcome(wire.Outcome_DONE)
		})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if _, err := r.Identify(ctx, 0); err != nil {
			t.Error(err)
		}
	})
}
