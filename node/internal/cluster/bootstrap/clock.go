package bootstrap

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// With Config.TokensFromClock, the plan has the base of all shards, and each of its nodes writes the same
// first state. Release 0.6.0 would start its replicas at token 1 instead. The plan therefore travels
// under a method which that release does not know, and only nodes with the setting accept it.

// maxClockSpread is how far the clocks of the bootstrapping nodes may differ without a warning.
const maxClockSpread = time.Minute

// planMethod returns the method that asks a node to store the plan.
func planMethod(p *wire.Plan) uint16 {
	if p.FromClock() {
		return wire.MethodClockPlan
	}
	return wire.MethodPlan
}

// Clock serves a request for this node's date. Without Config.TokensFromClock, the node refuses as an
// older release does.
func (b *Bootstrapper) Clock() (*wire.Restored, error) {
	if !b.rt.Config.TokensFromClock {
		return nil, peer.InvalidRequest(wire.MethodClock)
	}
	return &wire.Restored{Time: b.rt.Env.Date().UnixNano()}, nil
}

// readClocks returns the sorted dates of the given nodes, or nil unless all of them answer.
func (b *Bootstrapper) readClocks(ctx context.Context, ids []string) []time.Time {
	ctx, cancel := context.WithTimeout(ctx, time.Second+b.rt.Timing().LinkSlack)
	defer cancel()
	dates, errs := syncx.TryMap(ids, func(id string) (time.Time, error) { return b.readClock(ctx, id) })
	for i, err := range errs {
		var refusal *rpc.RemoteError
		switch {
		case errors.As(err, &refusal) && refusal.Code == wire.CodeInvalid:
			b.warnBlocked("a peer does not have TokensFromClock: set it on all bootstrap nodes or on none", "peer", b.peers.Name(ids[i]))
			return nil
		case err != nil:
			b.warnAfterStartup("cannot read the clock of a bootstrap node: check that the node runs and that its Advertise is right", "peer", b.peers.Name(ids[i]))
			return nil
		}
	}
	slices.SortFunc(dates, time.Time.Compare)
	return dates
}

func (b *Bootstrapper) readClock(ctx context.Context, id string) (time.Time, error) {
	if id == b.rt.ID.Node {
		return b.rt.Env.Date(), nil
	}
	reply := &wire.Restored{}
	if err := b.peers.Call(ctx, id, wire.MethodClock, &wire.ClusterRequest{Header: b.peers.Header()}, reply); err != nil {
		return time.Time{}, err
	}
	return time.Unix(0, reply.GetTime()), nil
}

// addClockBase gives the plan the base of the middle date, and reports whether that is possible. A slow
// clock would put the base below the last cluster's tokens, and a fast clock above the next cluster's.
func (b *Bootstrapper) addClockBase(p *wire.Plan, dates []time.Time) bool {
	date := dates[len(dates)/2]
	first := base.OnClock(date)
	if date.Unix() <= 0 || first >= base.MaxBase {
		b.warnBlocked("cannot take tokens from the clock: correct the clocks of the bootstrap nodes", "year", date.Year())
		return false
	}
	if spread := dates[len(dates)-1].Sub(dates[0]); spread > maxClockSpread {
		b.rt.Log.Warn("the clocks of the bootstrap nodes differ, so tokens follow the middle clock", "spread", spread, "date", date)
	}
	p.Restored = &wire.Restored{Time: date.UnixNano(), Base: first, JobsResumed: true}
	return true
}
