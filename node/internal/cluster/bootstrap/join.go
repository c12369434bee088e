package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// joinExisting joins the existing cluster that gossip reports. The boolean result says whether
// gossip knows of any cluster, reachable or not, in which case this node must not bootstrap one.
func (b *Bootstrapper) joinExisting(ctx context.Context) (plan *wire.Plan, clusterKnown bool) {
	// The seeds may lead to two clusters, so the first answer must not decide.
	if len(b.clusterMembers()) > 0 && !b.awaitSeeds(ctx) {
		return nil, true
	}
	var members, gone []membership.Member
	clusters := map[string]string{} // a description of each, by UUID
	for _, m := range b.clusterMembers() {
		clusterKnown = true
		if m.State == membership.Alive {
			members = append(members, m)
			if clusters[m.Cluster] == "" || slices.Contains(b.seedAddrs(), m.Addr) {
				clusters[m.Cluster] = m.Cluster + " at " + m.Addr
			}
		} else {
			gone = append(gone, m)
		}
	}
	if len(clusters) > 1 {
		if fromSeeds := b.planFromSeeds(ctx); fromSeeds != nil {
			return b.adopt(fromSeeds), true
		}
		names := strings.Join(slices.Sorted(maps.Values(clusters)), " and ")
		if b.rt.Config.Guest != "" { // A guest that kept trying would join whichever cluster stays reachable.
			b.rt.Fail(fmt.Errorf("the addresses in Config.Join lead to %d clusters, %s: name the nodes of only one", len(clusters), names))
		}
		b.warnBlocked("found two clusters and joined neither: set Join to addresses of running nodes of one cluster only", "count", len(clusters), "clusters", names)
		return nil, true
	}
	// A node with replicas is asked first, because this node will need a connection there anyway.
	if i := slices.IndexFunc(members, func(m membership.Member) bool { return !m.NoReplicas }); i > 0 {
		members[0], members[i] = members[i], members[0]
	}
	for _, m := range members {
		theirs, err := b.planAt(ctx, m.Addr)
		if err == nil && theirs.GetCluster() == m.Cluster && datadir.CheckPlan(theirs) == nil {
			return b.adopt(theirs), true
		}
	}
	switch {
	case len(members) > 0:
		b.warnBlocked("found a cluster but cannot reach its nodes: check their Advertise addresses", "peer", members[0].Name, "addr", members[0].Addr)
	case len(gone) > 0:
		b.warnBlocked("all nodes of a known cluster are down: start one of them, or restart all nodes that set Bootstrap to create a new cluster", "peer", gone[0].Name, "addr", gone[0].Addr, "state", gone[0].State.String())
	}
	return nil, clusterKnown
}

// clusterMembers returns the other nodes known to gossip that belong to a cluster, whether they are
// alive or gone. While there are any, this node does not bootstrap, because the disks of the absent
// nodes may be all that is left of their cluster.
//
// Gossip forgets a node an hour after it left or three days after it failed. A process that has
// just started knows of no absent nodes.
func (b *Bootstrapper) clusterMembers() []membership.Member {
	return b.peers.Gossip.Select(func(m membership.Member) bool { return m.Cluster != "" && m.ID != b.rt.ID.Node })
}

// adopt permanently makes this node a member of the plan's cluster. Any previously stored plan is
// dropped.
func (b *Bootstrapper) adopt(plan *wire.Plan) *wire.Plan {
	if err := CheckConfig(b.rt.Config, plan); err != nil {
		b.rt.Fail(err)
		return nil
	}
	if plan.GetFormat() > b.rt.MaxFormat() {
		b.rt.Fail(fmt.Errorf("%w: the cluster is at format version %d and this binary supports up to %d: run the newer binary", base.ErrInvalid, plan.GetFormat(), b.rt.MaxFormat()))
		return nil
	}
	err := b.dir.Update(func(st *datadir.State) bool {
		// From now on the node refuses every other plan, so the list is not needed.
		st.Plan, st.Founded, st.Refused = plan, true, nil
		st.AdoptRecoveries()
		st.Newest = max(st.Newest, plan.GetFormat())
		return true
	})
	if err != nil {
		b.rt.Fail(fmt.Errorf("store the cluster's plan: %w", err))
		return nil
	}
	return plan
}

// awaitSeeds waits until every address in Config.Join has been tried or the initial discovery
// period is over, because an untried seed may lead to a second cluster. It returns false if ctx has
// ended.
func (b *Bootstrapper) awaitSeeds(ctx context.Context) bool {
	t := time.NewTimer(seedWaitTimeout - b.peers.Age())
	defer t.Stop()
	select {
	case <-b.peers.Gossip.Sought():
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// planFromSeeds returns the plan of the single cluster to which all seeds lead. It returns nil if
// there is no such cluster, or if some seed does not answer, since that seed may lead to another
// cluster. It also returns nil on a node that has stored a plan, which relies on that plan's nodes
// instead.
func (b *Bootstrapper) planFromSeeds(ctx context.Context) *wire.Plan {
	if stored, _ := b.dir.Plan(); stored != nil || b.awaitsDiscovery() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, seedWaitTimeout)
	defer cancel()
	var common *wire.Plan
	for _, seed := range b.seedAddrs() {
		host, port, _ := net.SplitHostPort(seed) // validated by Open
		hosts, err := Lookup(b.rt)(ctx, host)
		if err != nil {
			return nil
		}
		answered := false
		for _, h := range hosts {
			plan, err := b.planAt(ctx, net.JoinHostPort(h, port))
			if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EADDRNOTAVAIL) {
				continue // Nothing listens there, or this host has no IPv6.
			}
			if err != nil {
				return nil
			}
			otherCluster := common != nil && common.GetCluster() != plan.GetCluster()
			if plan != nil && (datadir.CheckPlan(plan) != nil || otherCluster) {
				return nil
			}
			answered = true
			if plan != nil {
				common = plan
			}
		}
		if !answered {
			return nil
		}
	}
	return common
}

// planAt asks the node at addr for the plan of its cluster. It returns nil if that node belongs to
// no cluster.
func (b *Bootstrapper) planAt(ctx context.Context, addr string) (*wire.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second+b.rt.Timing().LinkSlack)
	defer cancel()
	reply := &wire.ClusterReply{}
	err := b.peers.CallAddr(ctx, addr, wire.MethodCluster, &wire.ClusterRequest{Header: b.peers.Header()}, reply)
	return reply.GetPlan(), err
}
