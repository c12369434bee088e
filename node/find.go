package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/membership"
)

// Label returns the member's name, or its UUID if the name is unknown.
func (m Member) Label() string { return cmp.Or(m.Name, m.ID) }

// label returns the name of a node, or its UUID if the name is unknown.
func (n *Node) label(id string) string { return cmp.Or(n.peers.Name(id), id) }

// FindMember returns the node of this cluster that has the given name or UUID. It does not contact
// other nodes. It returns [ErrNotFound] if there is no such node.
//
// Names need not be unique: a replacement often has the name of the node that it replaces. Former
// nodes that are down and have no replicas are ignored in that case. If several nodes remain,
// FindMember returns [ErrConflict] with their UUIDs.
func (n *Node) FindMember(nameOrID string) (Member, error) {
	var found []Member
	for _, m := range n.clusterMembers() {
		if m.ID == nameOrID {
			return n.member(m), nil
		}
		if m.Name == nameOrID && nameOrID != "" {
			found = append(found, n.member(m))
		}
	}
	current := slices.DeleteFunc(slices.Clone(found), func(m Member) bool {
		return !m.Agreed && (m.State == MemberFailed || m.State == MemberLeft)
	})
	if len(current) > 0 {
		found = current
	}
	switch len(found) {
	case 0:
		return Member{}, fmt.Errorf("find node %q: %w", nameOrID, ErrNotFound)
	case 1:
		return found[0], nil
	}
	var choices []string
	for _, m := range found {
		choices = append(choices, fmt.Sprintf("%s (%v, %s)", m.ID, m.State, m.Addr))
	}
	return Member{}, fmt.Errorf("find node %q: %w: several nodes have this name, so give a UUID: %s", nameOrID, ErrConflict, strings.Join(choices, ", "))
}

// clusterMembers returns the members that belong to no other cluster. It includes, as failed, the
// nodes that have replicas but that gossip does not know.
func (n *Node) clusterMembers() []membership.Member {
	all := n.peers.Gossip.Members()
	cl := n.cluster.Load()
	if cl == nil {
		return all
	}
	all = slices.DeleteFunc(all, func(m membership.Member) bool {
		return m.Cluster != "" && m.Cluster != cl.Plan.GetCluster()
	})
	for _, s := range cl.Shards {
		for _, r := range s.Present() {
			if !slices.ContainsFunc(all, func(m membership.Member) bool { return m.ID == r.GetNode() }) {
				all = append(all, membership.Member{Record: membership.Record{ID: r.GetNode(), Name: n.peers.Name(r.GetNode())}, State: MemberFailed})
			}
		}
	}
	return all
}
