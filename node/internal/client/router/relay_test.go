package router

import (
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A request passes through at most two relays, so stale routes cannot make a loop.
func TestRouter_Handle_SecondRelay(t *testing.T) {
	for last, wantNode := range map[bool]int{false: 2, true: 1} {
		synctest.Test(t, func(t *testing.T) {
			nodes := stub.Start(t, 3)
			for i := 1; i <= 2; i++ {
				nodes[i].Serve(t, func(q *wire.OwnerRequest) *wire.OwnerReply {
					if q.GetOp() == nil { // A probe would change the route.
						return notOwner("")
					}
					if i != wantNode || q.GetRelay() == last || q.GetLastRelay() == last {
						t.Errorf("last relay %v: node %d got %v", last, i, q)
					}
					return outcome(wire.Outcome_DONE)
				})
			}
			r := routerOf(nodes[0], 1, 2)
			r.useRelay(stub.ID(2), stub.ID(1))
			q := &wire.OwnerRequest{Relay: true, LastRelay: last, Ask: &wire.OwnerRequest_Op{Op: put(1)}}
			if got := r.Handle(t.Context(), q); got.GetOutcome() != wire.Outcome_DONE {
				t.Errorf("last relay %v: got %v, want DONE", last, got)
			}
		})
	}
}
