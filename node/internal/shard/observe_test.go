package shard

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
)

// Observers learn once why an ownership began and once why it ended.
func TestOwnership_Causes(t *testing.T) {
	for _, c := range []struct {
		previous     fsm.Claim
		end          func(*Ownership)
		began, ended string
	}{
		{fsm.Claim{}, func(o *Ownership) { o.End(base.ErrLost) }, base.CauseFirst, base.CauseSuperseded},
		{fsm.Claim{Node: "a"}, func(*Ownership) { time.Sleep(time.Second) }, base.CauseFailover, base.CauseLeaseExpired},
		{fsm.Claim{Node: "a", Released: true}, func(o *Ownership) { o.rt.BeginStop(nil) }, base.CauseHandover, base.CauseStopped},
		{fsm.Claim{}, func(o *Ownership) {
			o.yielding.Store(true)
			o.End(base.ErrHandedOver)
		}, base.CauseFirst, base.CauseShutdown},
	} {
		synctest.Test(t, func(t *testing.T) {
			rt := base.NewRuntime(base.Config{}, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.NewNullLogger(), nil)
			var got []string
			rt.Observers.Add(&base.Observer{Ownership: func(c base.OwnershipChange) { got = append(got, c.Cause) }})
			s := &shared{rt: rt, store: disk.New(rt, nil), shards: 1, duties: func(*Ownership) []Duty { return nil }}
			o := newOwnership(newReplica(&Local{shared: s, Shard: &topology.Shard{}}, 1), 1, 1, time.Second)
			o.lease.Start(rt.Clock.Now() + time.Second)
			o.announce(c.previous)
			c.end(o)
			o.End(base.ErrLost)
			synctest.Wait()
			if want := []string{c.began, c.ended}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
