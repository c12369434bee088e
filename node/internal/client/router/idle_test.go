package router

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Nothing stays parked at an older release, and that node is asked again only after a pause.
func TestRouter_ParkListen_OldRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := stub.Start(t, 2)
		nodes[1].Serve(t, nil)
		r := routerOf(nodes[0], 1)
		for _, want := range []uint64{1, 1, 2} {
			began := time.Now()
			r.ParkListen(t.Context(), &wire.Listen{}, func() bool { return true })
			if got := r.rt.Stats.RequestsSent.Load(); got != want || time.Since(began) > time.Second {
				t.Errorf("got %d requests after %v, want %d at once", got, time.Since(began), want)
			}
			time.Sleep(peer.ReplyRetention * 2 / 3)
		}
	})
}
