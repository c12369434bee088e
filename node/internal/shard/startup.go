package shard

import (
	"context"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// This file spares a starting node the wait for Raft's timers. If one of its steps fails, those
// timers have the same effect later.

// announce tells the nodes with which this node shares a shard that its replicas have started.
func (s *Set) announce() {
	told := map[string]bool{s.rt.ID.Node: true}
	for _, local := range s.Locals {
		if local.Replica() == nil {
			continue
		}
		for _, r := range local.Replicas() {
			if node := r.GetNode(); !told[node] {
				told[node] = true
				s.rt.Tasks.Go(func() { s.announceTo(node) }) // Stops within an election timeout.
			}
		}
	}
}

// announceTo tries each address that gossip reports for the node once, since the first may be stale.
func (s *Set) announceTo(node string) {
	tried := ""
	s.retryBriefly(func(ctx context.Context) bool {
		addr, known := s.peers.Gossip.Addr(node)
		if !known || addr == tried {
			return false
		}
		tried = addr
		return s.raft.Announce(ctx, node)
	})
}

// electFirstLeaders makes this node campaign in the new groups of which it is the preferred owner.
func (s *Set) electFirstLeaders() {
	for _, local := range s.Locals {
		rep, replicas := local.Replica(), local.Replicas()
		preferred := rep != nil && len(replicas) > 0 && rep.ID == replicas[0].GetId()
		// Until its first election, a group's log has only one entry for each member.
		if !preferred || s.raft.LastIndex(local.ID, rep.ID) > uint64(len(replicas)) {
			continue
		}
		s.rt.Tasks.Go(func() { // Stops within two election timeouts.
			// A replica that has not started would miss the request for its vote.
			missing := slices.Clone(replicas[1:])
			if s.retryBriefly(func(ctx context.Context) bool {
				missing = slices.DeleteFunc(missing, func(r *wire.Replica) bool { return local.hasStarted(ctx, r) })
				return len(missing) == 0
			}) {
				s.retryBriefly(func(context.Context) bool { return s.raft.CampaignFirst(local.ID, rep.ID) })
			}
		})
	}
}

// hasStarted reports whether the node of r has started its replicas. Only then does a node answer a
// leader poll.
func (local *Local) hasStarted(ctx context.Context, r *wire.Replica) bool {
	q := &wire.CanvassRequest{Header: local.peers.Header(), Shard: uint32(local.ID), Replica: r.GetId()}
	return local.peers.Call(ctx, r.GetNode(), wire.MethodCanvass, q, &wire.CanvassReply{}) == nil
}

// retryBriefly calls try for up to an election timeout, and reports whether a call returned true.
func (s *Set) retryBriefly(try func(context.Context) bool) bool {
	ctx, cancel := context.WithTimeout(s.rt.Ctx, s.rt.Timing().Election)
	defer cancel()
	for pause := base.FirstPause; !try(ctx); pause += pause / 4 {
		if !syncx.Sleep(ctx, pause) {
			return false
		}
	}
	return true
}
