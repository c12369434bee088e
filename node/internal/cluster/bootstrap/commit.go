package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// commitPlan asks the plan's nodes to store it. Once all of them have, the cluster is bootstrapped.
// Every node that has stored the plan does this, so the bootstrap survives the death of the
// proposer.
func (b *Bootstrapper) commitPlan(ctx context.Context, plan *wire.Plan) *wire.Plan {
	type answer struct {
		node  string
		reply *wire.PlanReply
	}
	others := slices.DeleteFunc(slices.Clone(plan.GetNodes()), func(id string) bool { return id == b.rt.ID.Node })
	answers := make(chan answer, len(others))
	actx, cancel := context.WithTimeout(ctx, time.Second+b.rt.Timing().LinkSlack)
	defer cancel()
	for _, id := range others {
		go func() { // Stops when answered or after a second. This function waits for it.
			reply := &wire.PlanReply{}
			err := b.peers.Call(actx, id, planMethod(plan), &wire.PlanRequest{Header: b.peers.Header(), Plan: plan}, reply)
			// A different UUID means that another node now has the address.
			if err != nil || reply.GetNode() != id {
				reply = nil
			}
			answers <- answer{id, reply}
		}()
	}
	stored, refused := 1, false
	var existing *wire.Plan
	var silent []string
	for range others {
		switch a := <-answers; {
		case a.reply.GetFounded():
			existing = a.reply.GetPlan()
		case a.reply.GetStored():
			stored++
		case a.reply != nil:
			refused = true
			if a.reply.GetPlan() == nil {
				b.warnBlocked("a peer rejects the bootstrap plan: use the same Bootstrap, Shards, Replicas and TokensFromClock and compatible binaries on all nodes", "peer", b.peers.Name(a.node), "id", a.node)
			}
		default:
			silent = append(silent, a.node)
		}
	}
	switch {
	case existing != nil && datadir.CheckPlan(existing) == nil:
		return b.adopt(existing)
	case refused:
		b.dropPlan(plan)
		return nil
	case stored == len(plan.GetNodes()):
		return b.adopt(plan)
	case len(silent) == 0:
		return nil
	}
	id := slices.Min(silent)
	addr, _ := b.peers.Gossip.Addr(id)
	b.warnAfterStartup("a node in the bootstrap plan has not accepted it: check that the node runs and that its Advertise is right", "peer", b.peers.Name(id), "addr", addr, "id", id)
	return nil
}

// dropPlan discards a plan that one of its nodes has durably refused. Such a plan can never
// complete.
func (b *Bootstrapper) dropPlan(plan *wire.Plan) {
	err := b.dir.Update(func(st *datadir.State) bool {
		if st.Founded || st.Plan.GetId() != plan.GetId() {
			return false
		}
		st.Plan = nil
		st.Refused = append(st.Refused, plan.GetId())
		return true
	})
	if err != nil {
		b.rt.Fail(fmt.Errorf("drop bootstrap plan: %w", err))
	}
	b.backoff = syncx.Backoff(b.backoff, bootstrapInterval, maxProposalBackoff)
	b.nextProposal = time.Now().Add(b.backoff)
}

// Answer serves a request to store a plan. Whatever the reply states is already on disk. If this
// node knows of an existing cluster, or waits for Config.Discover, it does not store the plan but
// does not refuse it permanently either.
func (b *Bootstrapper) Answer(q *wire.PlanRequest) (*wire.PlanReply, error) {
	mustWait := b.awaitsDiscovery() || len(b.clusterMembers()) > 0
	plan, deferred, accepted := q.GetPlan(), false, false
	if datadir.CheckPlan(plan) != nil {
		return nil, peer.InvalidRequest(wire.MethodPlan)
	}
	reply := &wire.PlanReply{Node: b.rt.ID.Node}
	err := b.dir.Update(func(st *datadir.State) bool {
		switch {
		case st.Founded:
			reply.Stored, reply.Founded, reply.Plan = st.Plan.GetId() == plan.GetId(), true, st.Plan
			return false
		case st.Plan.GetId() == plan.GetId():
			reply.Stored = true
			return false
		case slices.Contains(st.Refused, plan.GetId()):
			reply.Plan = st.Plan
			return false
		case st.Plan == nil && b.acceptable(plan) && mustWait:
			deferred = true
			return false
		case st.Plan == nil && b.acceptable(plan):
			st.Plan, reply.Stored, accepted = plan, true, true
		default:
			st.Refused = append(st.Refused, plan.GetId())
			reply.Plan = st.Plan
		}
		return true
	})
	if err != nil {
		b.rt.Fail(fmt.Errorf("store bootstrap plan: %w", err))
		return nil, &rpc.RemoteError{Code: wire.CodeClosing, Text: "the plan cannot be stored"}
	}
	if deferred {
		return nil, &rpc.RemoteError{Code: wire.CodeClosing, Text: "this node already knows of a cluster, or is still looking for one"}
	}
	if accepted {
		syncx.Wake(b.planStored)
	}
	return reply, nil
}

// Describe returns the plan of this node's cluster, if the node belongs to one.
func (b *Bootstrapper) Describe() *wire.ClusterReply {
	plan, founded := b.dir.Plan()
	if !founded {
		return &wire.ClusterReply{}
	}
	return &wire.ClusterReply{Plan: plan}
}
