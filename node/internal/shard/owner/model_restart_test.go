//go:build integration

package owner

import (
	"fmt"
	"testing"
)

// This model has the three nodes of a replaced group, which boot in any order after a recovery. They know
// each other and the survivor. The new members know only the addresses of the nodes that the survivor
// knew. The survivor and the new members stop and start at any time.
//
// The only assumption about time is that a node's wait outlasts the messages of the nodes that run
// throughout that wait.
const restartNodes = 3

type restartPhase uint8

const (
	restartDown     restartPhase = iota
	restartChecking              // the node answers, but runs no replica
	restartRunning               // the node runs its replica of the replaced group
	restartInformed              // the node knows of the recovery, which is durable
)

type restartNode struct {
	phase   restartPhase
	answers [restartNodes]restartPhase // the phase in which each peer has answered
	// heardOfLeader means that a running peer has answered while the replaced group had a quorum.
	heardOfLeader bool
	// These fields say who has been able to inform the node ever since it booted.
	bySurvivor, byMembers bool
}

type restartState struct {
	nodes                 [restartNodes]restartNode
	known                 int // the members have the addresses of the nodes below this index
	survivorUp, membersUp bool
}

type restartRules struct {
	mayResume func(RestartCheck) bool
	notifies  bool // members tell expelled nodes
	// readsLayouts is false if an answer says only whether the caller was expelled.
	readsLayouts  bool
	inventsLeader bool // a running node reports a leader without having heard from one
}

// informs reports whether a message about the recovery is on its way to node i.
func (r restartRules) informs(s restartState, i int) bool {
	understands := r.readsLayouts || i < s.known
	return s.nodes[i].bySurvivor && understands || s.nodes[i].byMembers && r.notifies
}

// resumes reports whether node i can start its replica before it receives another message. The survivor
// has not answered, or the node would be informed.
func (r restartRules) resumes(s restartState, i int) bool {
	check := RestartCheck{Nodes: restartNodes, GroupsLed: s.nodes[i].heardOfLeader, Waited: !r.informs(s, i)}
	for _, phase := range s.nodes[i].answers {
		if phase == restartRunning {
			check.Running++
		}
	}
	return r.mayResume(check)
}

func (r restartRules) next(s restartState) (all []restartState) {
	step := func(change func(*restartState)) {
		next := s
		change(&next)
		for i, n := range next.nodes {
			next.nodes[i].bySurvivor = n.bySurvivor && next.survivorUp
			next.nodes[i].byMembers = n.byMembers && next.membersUp
		}
		all = append(all, next)
	}
	step(func(s *restartState) { s.survivorUp = !s.survivorUp })
	step(func(s *restartState) { s.membersUp = !s.membersUp })
	for i, n := range s.nodes {
		become := func(n restartNode) { step(func(s *restartState) { s.nodes[i] = n }) }
		if n.phase == restartDown {
			become(restartNode{phase: restartChecking, bySurvivor: true, byMembers: i < s.known})
		}
		if n.phase != restartChecking {
			continue
		}
		if r.informs(s, i) {
			become(restartNode{phase: restartInformed})
		}
		if r.resumes(s, i) {
			become(restartNode{phase: restartRunning})
		}
		for k, other := range s.nodes {
			if k != i && other.phase != restartInformed {
				led := other.phase == restartRunning && (s.hasQuorum() || r.inventsLeader)
				step(func(s *restartState) {
					s.nodes[i].answers[k] = other.phase
					s.nodes[i].heardOfLeader = n.heardOfLeader || led
				})
			}
		}
	}
	return all
}

func (s restartState) hasQuorum() bool {
	running := 0
	for _, n := range s.nodes {
		if n.phase == restartRunning {
			running++
		}
	}
	return 2*running > restartNodes
}

func (r restartRules) violation(s restartState) string {
	for i, n := range s.nodes {
		reachable := n.bySurvivor || n.byMembers
		switch {
		case n.phase != restartChecking:
		case reachable && r.resumes(s, i) && !s.hasQuorum():
			return "a node within reach of a member revives the replaced group"
		case !reachable && !r.resumes(s, i):
			return "a node that cannot know of any recovery never starts"
		}
	}
	return ""
}

// search visits every state, and returns the first violation.
func (r restartRules) search() string {
	var queue []restartState
	for known := range restartNodes + 1 {
		queue = append(queue, restartState{known: known})
	}
	for seen := map[restartState]bool{}; len(queue) > 0; queue = queue[1:] {
		if v := r.violation(queue[0]); v != "" {
			return fmt.Sprintf("%s: %+v", v, queue[0])
		}
		for _, next := range r.next(queue[0]) {
			if !seen[next] {
				seen[next] = true
				queue = append(queue, next)
			}
		}
	}
	return ""
}

// Only nodes that no member can inform give a replaced group a quorum, and no start waits for ever.
func TestModel_RestartAfterRecovery(t *testing.T) {
	if violation := (restartRules{mayResume: MayResume, notifies: true, readsLayouts: true}).search(); violation != "" {
		t.Errorf("got %q, want no violation", violation)
	}
}

// Each rule of a restart is needed.
func TestModel_RestartAfterRecoveryMutants(t *testing.T) {
	resumesIf := func(f func(RestartCheck) bool) restartRules {
		return restartRules{mayResume: f, notifies: true, readsLayouts: true}
	}
	for name, rules := range map[string]restartRules{
		"NoNotices":         {mayResume: MayResume, readsLayouts: true},
		"IgnoresLayouts":    {mayResume: MayResume, notifies: true},
		"InventsLeader":     {mayResume: MayResume, notifies: true, readsLayouts: true, inventsLeader: true},
		"DoesNotWait":       resumesIf(func(RestartCheck) bool { return true }),
		"TrustsFirstAnswer": resumesIf(func(c RestartCheck) bool { return c.Running > 0 || c.Waited }),
		"WaitsForAll":       resumesIf(func(c RestartCheck) bool { return c.AllAnswered }),
	} {
		if rules.search() == "" {
			t.Errorf("%s: got no violation, want one", name)
		}
	}
}
