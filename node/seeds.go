package node

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// awaitSeeds waits until every address in Config.Join has been tried or the initial discovery
// period is over, because an untried seed may lead to a second cluster. It returns false if ctx has
// ended.
func (f *founding) awaitSeeds(ctx context.Context) bool {
	t := time.NewTimer(firstLook - f.n.age())
	defer t.Stop()
	select {
	case <-f.n.net.gossip.Sought():
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// led returns the plan of the single cluster to which all seeds lead. It returns nil if there is no
// such cluster, or if some seed does not answer, since that seed may lead to another cluster. It
// also returns nil on a node that has stored a plan, which relies on that plan's nodes instead.
func (f *founding) led(ctx context.Context) *wire.Plan {
	if stored, _ := f.current(); stored != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, firstLook)
	defer cancel()
	var led *wire.Plan
	for _, seed := range f.n.c.Join {
		host, port, _ := net.SplitHostPort(seed) // validated by Open
		hosts, err := f.n.env.Lookup(ctx, host)
		if err != nil {
			return nil
		}
		answered := false
		for _, h := range hosts {
			plan, err := f.planAt(ctx, net.JoinHostPort(h, port))
			if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EADDRNOTAVAIL) {
				continue // Nothing listens there, or this host has no IPv6.
			}
			if err != nil || plan != nil && (checkPlan(plan) != nil || led != nil && led.GetCluster() != plan.GetCluster()) {
				return nil
			}
			answered = true
			if plan != nil {
				led = plan
			}
		}
		if !answered {
			return nil
		}
	}
	return led
}

// planAt asks the node at addr for the plan of its cluster. It returns nil if that node belongs to
// no cluster.
func (f *founding) planAt(ctx context.Context, addr string) (*wire.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	reply := &wire.ClusterReply{}
	err := f.n.askAddr(ctx, addr, wire.MethodCluster, &wire.ClusterRequest{Header: f.n.header()}, reply)
	return reply.GetPlan(), err
}
