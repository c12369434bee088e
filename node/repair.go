package node

import (
	"fmt"
	"slices"
	"strings"
)

// A RepairStep is the step that brings a node's replicas back. Later releases may add steps.
type RepairStep string

// The steps of a repair.
const (
	// RepairStart means that the node is down, and may return with its directory. That is the cheapest repair.
	RepairStart RepairStep = "start"
	// RepairAdd means that the node cannot return, and that no other node can take its replicas.
	RepairAdd RepairStep = "add"
	// RepairRemove means that a new node has the node's name, but that the cluster still waits for the old node.
	RepairRemove RepairStep = "remove"
	// RepairCopy means that the cluster copies the node's replicas to other nodes, and needs no help.
	RepairCopy RepairStep = "copy"
	// RepairRebuild means that the node was damaged, runs again under a new ID, and needs no help.
	RepairRebuild RepairStep = "rebuild"
	// RepairRestart means that the node runs with damaged files, and that its restart can help now. At most one
	// node has this step.
	RepairRestart RepairStep = "restart"
)

// A Repair says how the replicas of a node that is down or damaged come back. It is zero if the node needs no
// repair, or if something else must be fixed first.
type Repair struct {
	Step RepairStep
	// Next is the [Finding.Next] of the node's fault.
	Next string
	// HasSpare means that the node is down, and that each of its replicas has another node that can take it.
	HasSpare bool
}

// repairOf returns the repair of a node that is down.
func (o *observation) repairOf(m MemberHealth) Repair {
	// A new node restores no quorum, and a removal discards a copy that would. Neither must be the advice
	// during an outage.
	isOutage := slices.ContainsFunc(o.Shards, func(s ShardHealth) bool { return s.Owner == "" })
	// A suspect often is only slow, and a node that is shutting down still moves its own replicas.
	isDown := m.State == MemberFailed || m.State == MemberLeft
	if isOutage || !isDown || m.Replicas == 0 {
		return Repair{}
	}
	hasSpare, isCopying := o.findSpares(m.ID)
	cannotReturn := m.Removed || m.Ephemeral
	r := Repair{HasSpare: hasSpare}
	switch {
	case hasSpare && o.hasRebuiltItself(m):
		r.Step = RepairRebuild
		r.Next = "keep all nodes running. The node is rebuilding itself under a new ID, and needs nothing"
	case cannotReturn && !hasSpare:
		r.Step = RepairAdd
		r.Next = "add a node, because no spare node can take the replicas"
	case cannotReturn, (isCopying || m.GivenUp) && hasSpare:
		r.Step = RepairCopy
		r.Next = "keep all nodes running while the cluster rebuilds the replicas"
	case m.HasSuccessor && hasSpare:
		r.Step = RepairRemove
		r.Next = fmt.Sprintf("remove the old node %s to rebuild its replicas now, or wait. A new node has its name", m.ID)
	default:
		r.Step = RepairStart
		r.Next = o.adviseOnStart(m, hasSpare)
	}
	return r
}

// findSpares reports whether another node can take each of a node's replicas, and whether a copy has begun.
func (o *observation) findSpares(id string) (hasSpare, isCopying bool) {
	hasSpare = true
	for _, s := range o.Shards {
		role := s.roleOf(id)
		isCopying = isCopying || role == ReplicaLeaving
		// The system shard may shrink instead, and the successor of a leaving replica has been chosen.
		if role == "" || role == ReplicaLeaving || s.Shard == 0 {
			continue
		}
		isSpare := func(other MemberHealth) bool { return other.takesReplicas() && s.roleOf(other.ID) == "" }
		hasSpare = hasSpare && slices.ContainsFunc(o.Members, isSpare)
	}
	return hasSpare, isCopying
}

// hasRebuiltItself reports whether a node has claimed the cluster's rebuild, and has returned under a new ID.
// HasSuccessor would not do, because it ends when the new node restarts.
func (o *observation) hasRebuiltItself(former MemberHealth) bool {
	isSuccessor := func(m MemberHealth) bool { return m.Name == former.Name && m.takesReplicas() }
	return o.claim != nil && o.claim.Node == former.ID && slices.ContainsFunc(o.Members, isSuccessor)
}

// adviseOnStart allows for what gossip cannot know: whether the process still runs, and whether it can start.
func (o *observation) adviseOnStart(m MemberHealth, hasSpare bool) string {
	advice := []string{fmt.Sprintf("start %s again with its directory, and keep the other nodes running", m.Label())}
	if m.State == MemberFailed {
		advice = append(advice, "If its process still runs, it is frozen or unreachable: fix its network, or end the process first")
	}
	advice = append(advice, "If it does not start, read its log")
	if o.claim != nil && o.claim.Node != m.ID {
		advice = append(advice, fmt.Sprintf("Node %s has used the cluster's one rebuild in 24 hours, so replace %s if it is damaged", o.claim.Name, m.Label()))
	}
	if hasSpare {
		advice = append(advice, "If it stays down, its replicas are rebuilt after Config.ReplaceAfter, or once you remove it")
	} else {
		advice = append(advice, "If it cannot return, add a node, because no spare node can take the replicas")
	}
	return strings.Join(advice, ". ")
}

// roleOf returns the role of the shard's replica on a node, or "".
func (s ShardHealth) roleOf(id string) ReplicaRole {
	for _, r := range s.Replicas {
		if r.Node == id {
			return r.Role
		}
	}
	return ""
}

func (m MemberHealth) takesReplicas() bool { return m.Up && !m.DiskLow && m.mayOwn() }
