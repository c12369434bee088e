package owner

import (
	"maps"
	"slices"
)

// Members lists a group's replicas and their nodes, according to the group's log.
type Members struct {
	Change   uint64            // ID of the last membership change
	Voters   map[uint64]string // by replica
	Learners map[uint64]string // replicas that follow but do not vote yet
}

// Has reports whether the replica is a member.
func (m Members) Has(replica uint64) bool {
	_, voter := m.Voters[replica]
	_, learner := m.Learners[replica]
	return voter || learner
}

// on returns the replica on a node, or 0 if there is none.
func (m Members) on(node string) uint64 {
	for _, all := range []map[uint64]string{m.Learners, m.Voters} {
		for id, n := range all {
			if n == node {
				return id
			}
		}
	}
	return 0
}

// A StepKind is what a Step does.
type StepKind uint8

// Kinds of steps.
const (
	Settled    StepKind = iota // nothing is to be done
	AddLearner                 // a replica begins to follow
	Promote                    // make a learner a voter, once all wanted learners have caught up
	Remove                     // permanent: a removed replica's ID is never reused
	HandOver                   // hand the shard over, so that the next owner removes this one
)

// A Step is one change of a group's members.
type Step struct {
	Kind    StepKind
	Replica uint64
	Node    string // of AddLearner and Promote
}

// NextStep returns the step that brings a group's members closer to the wanted replicas, which are
// keyed by ID. self is the owner's own replica.
//
// Replicas are added before others are removed, so that the group never drops below its former
// size. Learners are promoted in immediate succession, because an even number of voters tolerates
// no more failures than one voter fewer.
func NextStep(wanted map[uint64]string, m Members, self uint64) Step {
	var late, extra []uint64
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		switch {
		case !m.Has(id) && m.on(wanted[id]) != 0:
			// Dragonboat allows one replica per node. The former replica is removed first, after
			// all other possible steps.
		case !m.Has(id):
			return Step{Kind: AddLearner, Replica: id, Node: wanted[id]}
		case m.Voters[id] == "":
			late = append(late, id)
		}
	}
	if len(late) > 0 {
		return Step{Kind: Promote, Replica: late[0], Node: wanted[late[0]]}
	}
	for _, all := range []map[uint64]string{m.Learners, m.Voters} {
		for _, id := range slices.Sorted(maps.Keys(all)) {
			if wanted[id] == "" && id != self {
				extra = append(extra, id)
			}
		}
	}
	switch {
	case len(extra) > 0:
		return Step{Kind: Remove, Replica: extra[0]}
	case wanted[self] == "" && m.Has(self):
		return Step{Kind: HandOver, Replica: self}
	}
	return Step{}
}

// String is what the step does, for logs.
func (k StepKind) String() string {
	return [...]string{"none", "add", "promote", "remove", "hand over"}[min(k, HandOver)]
}
