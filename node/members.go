package node

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/membership"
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
}

// Members yields the nodes that this node knows of, including itself, sorted by ID.
func (n *Node) Members() iter.Seq[Member] {
	return func(yield func(Member) bool) {
		for _, m := range n.net.gossip.Members() {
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
		ctx, end := n.watching(ctx)
		defer end()
		for m := range n.net.gossip.Watch(ctx) {
			if !yield(n.member(m), nil) {
				return
			}
		}
		err := context.Cause(ctx)
		if err == nil {
			err = ErrClosed
		}
		yield(Member{}, fmt.Errorf("watch members: %w", err))
	}
}

func (n *Node) member(m membership.Member) Member {
	return Member{
		ID:     m.ID,
		Name:   m.Name,
		Addr:   m.Addr,
		Zone:   m.Zone,
		Tags:   maps.Clone(m.Tags),
		State:  m.State,
		Agreed: n.agreed(m.ID),
	}
}

// memberOf returns the member with the given UUID. If gossip does not know the node, the result has
// no name or address and is marked as failed.
func (n *Node) memberOf(id string) Member {
	if id == "" {
		return Member{}
	}
	if m, ok := n.net.gossip.Member(id); ok {
		return n.member(m)
	}
	return Member{ID: id, State: MemberFailed, Agreed: n.agreed(id)}
}

// agreed reports whether the shard map lists the node.
func (n *Node) agreed(id string) bool {
	cl := n.cluster.Load()
	return cl != nil && slices.Contains(cl.nodes(), id)
}

// alive reports whether gossip sees the node as alive and its disk is not stalled.
func (n *Node) alive(id string) bool {
	m, ok := n.net.gossip.Member(id)
	return ok && well(m)
}

// well reports whether a gossip member is alive and its disk is not stalled.
func well(m membership.Member) bool { return m.State == membership.Alive && !m.Stalled }

// stays reports whether a node is healthy and not shutting down.
func (n *Node) stays(id string) bool {
	m, ok := n.net.gossip.Member(id)
	return ok && well(m) && !m.Leaves
}

// foreign describes the live nodes of other clusters that gossip sees. They appear when some node's
// Config.Join has addresses of two clusters. Nodes of different clusters exchange nothing but
// gossip.
func (n *Node) foreign() []string {
	cl := n.cluster.Load()
	if cl == nil {
		return nil
	}
	var out []string
	for _, m := range n.net.gossip.Members() {
		if m.Cluster != "" && m.Cluster != cl.plan.GetCluster() && m.State == membership.Alive {
			out = append(out, m.Name+" at "+m.Addr+" of cluster "+m.Cluster)
		}
	}
	return out
}
