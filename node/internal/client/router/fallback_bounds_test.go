package router

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// During an outage, a node of a large cluster asks few others to relay. It still finds a relay once
// some nodes reach the owner.
func TestRouter_SearchAsksFewRelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxRelays = 8
		nodes := stub.Start(t, 50)
		var asked, relay atomic.Int64
		for i := 2; i < len(nodes); i++ {
			nodes[i].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply {
				asked.Add(1)
				if relay.Load() > int64(i) {
					return outcome(wire.Outcome_DONE)
				}
				return notOwner("")
			})
		}
		r := routerOf(nodes[0], 1)
		fail := func(d time.Duration) {
			for began := time.Now(); time.Since(began) < d && r.Detour() == ""; time.Sleep(50 * time.Millisecond) {
				r.Unanswered()
			}
		}
		fail(4500 * time.Millisecond)
		if asked.Load() != 2*maxRelays {
			t.Errorf("%d nodes were asked, want two searches of %d", asked.Load(), maxRelays)
		}
		relay.Store(20)
		fail(time.Minute)
		if r.Detour() == "" {
			t.Error("no relay was found")
		}
	})
}
