package router

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// During an outage a node asks only a few others to relay, and later finds a relay among the rest.
func TestRouter_SearchAsksFewRelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := stub.Start(t, maxRelays+4)
		last := len(nodes) - 1
		var asked sync.Map
		for i := 2; i <= last; i++ {
			nodes[i].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply {
				if asked.Store(i, nil); i == last {
					return outcome(wire.Outcome_DONE)
				}
				return notOwner("")
			})
		}
		r, count := routerOf(nodes[0], 1), 0
		r.searchRoute()
		r.searchRoute()
		for range asked.Range {
			count++
		}
		if count != maxRelays {
			t.Errorf("%d nodes were asked, want %d", count, maxRelays)
		}
		time.Sleep(relayPeriod)
		if r.searchRoute(); r.Detour() != stub.ID(last) {
			t.Errorf("got relay %q, want the last node", r.Detour())
		}
	})
}
