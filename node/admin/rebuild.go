package admin

import (
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
)

// A repairStep is the step that is under way for an absent node with replicas. The templates use the values.
type repairStep string

const (
	// stepStart means that the node may return with its directory, which is the cheapest repair.
	stepStart repairStep = "start"
	// stepAdd means that the node cannot return, and that no other node can take its replicas.
	stepAdd repairStep = "add"
	// stepRemove means that a new node has the node's name, but the cluster still waits for the old node.
	stepRemove repairStep = "remove"
	// stepCopy means that the cluster rebuilds the replicas, and needs no help.
	stepCopy repairStep = "copy"
)

// A repair says how the replicas of an absent node come back.
type repair struct {
	ID, Name string
	Shards   []int // whose replicas are still assigned to the node
	Removed  bool
	Step     repairStep
	HasSpare bool // each of the replicas has a node that can take it
}

// repairsOf has an element for each absent node with replicas.
func repairsOf(h node.Health) (all []repair) {
	// A new node restores no quorum, and a removal discards a copy that would. Neither must be the advice
	// during an outage.
	if h.Verdict == node.VerdictUnavailable {
		return nil
	}
	for _, m := range h.Members {
		if isDown(m) && m.Replicas > 0 {
			all = append(all, repairOf(h, m))
		}
	}
	return all
}

func repairOf(h node.Health, m node.MemberHealth) repair {
	r := repair{ID: m.ID, Name: m.Label(), Removed: m.Removed, HasSpare: true}
	isCopying := false
	for _, s := range h.Shards {
		at := slices.IndexFunc(s.Replicas, func(x node.ReplicaHealth) bool { return x.Node == m.ID })
		if at < 0 {
			continue
		}
		r.Shards = append(r.Shards, s.Shard)
		isLeaving := s.Replicas[at].Role == node.ReplicaLeaving
		isCopying = isCopying || isLeaving
		// The system shard may shrink instead, and the successor of a leaving replica has been chosen.
		if s.Shard == 0 || isLeaving {
			continue
		}
		isSpare := func(other node.MemberHealth) bool { return takesReplicas(other) && !hasReplicaOn(s, other.ID) }
		r.HasSpare = r.HasSpare && slices.ContainsFunc(h.Members, isSpare)
	}
	cannotReturn := m.Removed || m.Ephemeral
	switch {
	case cannotReturn && !r.HasSpare:
		r.Step = stepAdd
	case cannotReturn, (isCopying || m.GivenUp) && r.HasSpare:
		r.Step = stepCopy
	case m.HasSuccessor && r.HasSpare:
		r.Step = stepRemove
	default:
		r.Step = stepStart
	}
	return r
}

// Summary returns the step as a warning of the status.
func (r repair) Summary() string {
	switch {
	case r.Step == stepAdd:
		return fmt.Sprintf("no spare node can take the replicas of node %s: add a node", r.Name)
	case r.Step == stepRemove:
		return fmt.Sprintf("a new node has the name %s: remove the old node %s to rebuild its replicas now, or wait", r.Name, r.ID)
	case r.Step == stepCopy:
		return fmt.Sprintf("the replicas of the lost node %s are being rebuilt: keep all nodes running", r.Name)
	case r.HasSpare:
		return fmt.Sprintf("node %s is down: start that node, or remove it if its disk is lost", r.Name)
	}
	return fmt.Sprintf("no spare node can take the replicas of node %s: start that node, or add a node", r.Name)
}

// isDown is false for a suspect, which often is only slow, and for a node that is shutting down, which
// still moves its own replicas.
func isDown(m node.MemberHealth) bool {
	return m.State == node.MemberFailed || m.State == node.MemberLeft
}

// hasRunningNamesake reports whether a running node has the name of a node that is down.
func hasRunningNamesake(h node.Health, down node.MemberHealth) bool {
	return slices.ContainsFunc(h.Members, func(m node.MemberHealth) bool { return !isDown(m) && m.Label() == down.Label() })
}

func hasReplicaOn(s node.ShardHealth, id string) bool {
	return slices.ContainsFunc(s.Replicas, func(r node.ReplicaHealth) bool { return r.Node == id })
}

func takesReplicas(m node.MemberHealth) bool {
	isExcluded := m.NoReplicas || m.Draining || m.Removed
	return m.Up && !m.DiskLow && !isExcluded
}
