package node

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// A MemberState is the state of a node according to gossip. It is advisory: only a shard's log ends
// a session or moves a shard.
type MemberState = membership.State

// The member states.
const (
	MemberAlive   = membership.Alive
	MemberSuspect = membership.Suspect
	MemberFailed  = membership.Failed
	MemberLeft    = membership.Left
)

// A Member is a node as gossip sees it. Agreed reports whether the cluster's replicated shard map
// lists the node.
type Member struct {
	ID     string            `json:"id"`
	Name   string            `json:"name"`
	Addr   string            `json:"addr"`
	Zone   string            `json:"zone,omitempty"`
	Tags   map[string]string `json:"tags,omitempty"`
	State  MemberState       `json:"state"`
	Agreed bool              `json:"agreed"`
	// Security is how the node protects its traffic. It is empty if gossip does not know the node.
	Security SecurityPhase `json:"security,omitempty"`
	// Draining reports whether the node is being drained or has been drained.
	Draining bool `json:"draining,omitempty"`
	// Unfit says why the node is unfit for work. It is empty if the node is fit.
	Unfit UnfitReason `json:"unfit,omitempty"`
	// Release is the node's [Config.Release].
	Release string `json:"release,omitempty"`
}

// Members yields the nodes that this node knows of, including itself, sorted by ID.
func (n *Node) Members() iter.Seq[Member] {
	return func(yield func(Member) bool) {
		for _, m := range n.peers.Gossip.Members() {
			if !yield(n.member(m)) {
				return
			}
		}
	}
}

// WatchMembers yields all members, and then each member whose record or state changes. It runs
// until ctx ends or the node stops, and yields that error last.
//
// Changes to one member are coalesced, so a slow reader gets the latest state and blocks nothing
// else.
func (n *Node) WatchMembers(ctx context.Context) iter.Seq2[Member, error] {
	return func(yield func(Member, error) bool) {
		ctx, end := n.rt.Bind(ctx)
		defer end()
		for m := range n.peers.Gossip.Watch(ctx) {
			if !yield(n.member(m), nil) {
				return
			}
		}
		err := syncx.Cause(ctx)
		if err == nil {
			err = ErrClosed
		}
		yield(Member{}, fmt.Errorf("watch members: %w", err))
	}
}

func (n *Node) member(m membership.Member) Member {
	return Member{
		ID:       m.ID,
		Name:     m.Name,
		Addr:     m.Addr,
		Zone:     m.Zone,
		Tags:     maps.Clone(m.Tags),
		State:    m.State,
		Security: SecurityPhase(m.Security.String()),
		Agreed:   n.inShardMap(m.ID),
		Draining: m.Drains,
		Release:  m.Release,
		Unfit:    unfitReason(fitness.Of(m)),
	}
}

// memberOf returns the member with the given UUID. If gossip does not know the node, the result has
// no address and is marked as failed.
func (n *Node) memberOf(id string) Member {
	if id == "" {
		return Member{}
	}
	if m, ok := n.peers.Gossip.Member(id); ok {
		return n.member(m)
	}
	if name := peer.GuestName(id); name != "" { // A guest appears only while it has a session.
		return Member{ID: id, Name: name, State: MemberAlive}
	}
	return Member{ID: id, Name: n.peers.Name(id), State: MemberFailed, Agreed: n.inShardMap(id)}
}

// inShardMap reports whether the shard map lists the node.
func (n *Node) inShardMap(id string) bool {
	cl := n.cluster.Load()
	return cl != nil && slices.Contains(cl.Nodes(), id)
}
