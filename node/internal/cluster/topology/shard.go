package topology

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Shard says where the replicas of one shard belong.
type Shard struct {
	ID uint64
	// Moved signals a new layout.
	Moved syncx.Notifier
	// Full is set while a replica is on a nearly full disk that some shard needs for its quorum.
	Full atomic.Bool

	self   string // this node's UUID
	layout atomic.Pointer[layout]
}

// Layout returns the newest layout that this node knows. It must not be changed.
func (s *Shard) Layout() *wire.ReplicaSet { return s.layout.Load().ReplicaSet }

// ByID maps the ID of each replica in set to its node.
func ByID(set *wire.ReplicaSet) map[uint64]string {
	m := make(map[uint64]string, len(set.GetReplicas()))
	for _, r := range set.GetReplicas() {
		m[r.GetId()] = r.GetNode()
	}
	return m
}

// NodeOf returns the node that has or had the replica, or "" if the replica is unknown.
func (s *Shard) NodeOf(replica uint64) string { return s.layout.Load().nodes[replica] }

// ReplicaOn returns the ID of the replica that is assigned to node, or 0 if there is none.
func (s *Shard) ReplicaOn(node string) uint64 {
	for _, r := range s.Replicas() {
		if r.GetNode() == node {
			return r.GetId()
		}
	}
	return 0
}

// layout is the desired placement of a shard's replicas, as far as this node knows. It is
// immutable.
type layout struct {
	*wire.ReplicaSet
	// nodes maps every replica that this node has heard of to its node, including replicas that are
	// no longer wanted.
	nodes map[uint64]string
}

// adoptLayout installs set as the shard's layout if it is newer than the current one, and reports
// whether it was.
func (s *Shard) adoptLayout(set *wire.ReplicaSet) bool {
	for {
		old := s.layout.Load()
		next := &layout{ReplicaSet: set, nodes: map[uint64]string{}}
		if old != nil {
			if !supersedes(set, old.ReplicaSet) {
				return false
			}
			maps.Copy(next.nodes, old.nodes)
		}
		for _, r := range slices.Concat(set.GetReplicas(), set.GetLeaving()) {
			next.nodes[r.GetId()] = r.GetNode()
		}
		if s.layout.CompareAndSwap(old, next) {
			return true
		}
	}
}

// Replicas returns the wanted replicas, with the preferred owner first.
func (s *Shard) Replicas() []*wire.Replica { return s.layout.Load().GetReplicas() }

// Present returns all replicas that may hold the shard's state: the wanted ones, followed by those
// that are leaving. A leaving replica owns the shard until the wanted ones have caught up. If the
// wanted ones are lost before that, only the leaving ones can name the owner.
func (s *Shard) Present() []*wire.Replica { return allReplicasIn(s.Layout()) }

func allReplicasIn(set *wire.ReplicaSet) []*wire.Replica {
	return slices.Concat(set.GetReplicas(), set.GetLeaving())
}

// WantedIn maps the replicas that the Raft group should have now, including leaving ones, to their
// nodes.
func WantedIn(set *wire.ReplicaSet) map[uint64]string {
	all := ByID(set)
	for _, r := range set.GetLeaving() {
		all[r.GetId()] = r.GetNode()
	}
	return all
}

// LocalReplica returns the ID of the replica that this node should have, or 0 if there is none. A
// leaving replica counts, because it may yet stay. If its data had been deleted, it would restart
// empty under an ID that has already voted.
func (s *Shard) LocalReplica() uint64 {
	for id, node := range WantedIn(s.Layout()) {
		if node == s.self {
			return id
		}
	}
	return 0
}

// Wanted reports whether the replica is in the layout, and so is or will become a member.
func (s *Shard) Wanted(replica uint64) bool { return ByID(s.Layout())[replica] != "" }
