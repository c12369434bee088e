package worker

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// A node advertises the room of its most limited Own call, and only while a call runs.
func TestRegistry_Advertise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := stub.Start(t, 1)[0]
		reg := NewRegistry(n.Runtime, n.Peers)
		var stops []context.CancelFunc
		start := func(limit int) {
			ctx, cancel := context.WithCancel(t.Context())
			stops = append(stops, cancel)
			go reg.Run(ctx, "", nil, limit, func() []*shard.Local { return nil }, nil) // stops with ctx
		}
		stop := func(i int) { stops[i]() }
		for i, step := range []struct {
			do        func(int)
			arg, room int
			runs      bool
		}{
			{start, 0, -1, true}, {start, 2, 2, true}, {start, 5, 2, true},
			{stop, 1, 5, true}, {stop, 2, -1, true}, {stop, 0, 0, false},
		} {
			step.do(step.arg)
			synctest.Wait()
			if got := n.Peers.Gossip.Self(); got.Runs != step.runs || got.Room != step.room {
				t.Errorf("step %d: got runs %v, room %d; want %v, %d", i, got.Runs, got.Room, step.runs, step.room)
			}
		}
	})
}

// A callback occupies its slot until it returns, even after its Own call has begun to end.
func TestRegistry_EndingCall(t *testing.T) {
	reg, local := NewRegistry(nil, nil), new(shard.Local)
	w := &worker{max: 3, running: map[*shard.Local]*shard.Ownership{local: {}}}
	for i, step := range []struct {
		do   func(*worker)
		runs bool
		room int
	}{{reg.register, true, 2}, {reg.unregister, true, 0}, {reg.forget, false, 0}} {
		step.do(w)
		if _, room := reg.Room(); reg.Runs(local) != step.runs || room != step.room {
			t.Errorf("step %d: got runs %v, room %d; want %v, %d", i, reg.Runs(local), room, step.runs, step.room)
		}
	}
}
