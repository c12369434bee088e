//go:build integration

package task

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// This file searches all interleavings of the rules in tokenlock.go and keylock.go, for one
// key. Each step is one entry or read of the key's shard. A hold or a lock can end at any time
// without its node noticing, and a guarded write can be applied at any time after it was sent.

// modelTokens bounds the search. It allows a restart, a detached run, and a successor that detaches
// too.
const modelTokens = 7

type modelStep uint8

const (
	stepIdle      modelStep = iota // has no hold
	stepGranted                    // has yet to list the locks
	stepWaiting                    // has found the key locked
	stepRenewing                   // needs a grant of the token lock
	stepReleasing                  // has yet to release the earlier grants
	stepReady                      // may start a run
	stepRunning
	stepLocked // has the key's lock
	stepDetached
)

// modelGuards are the tokens that guard a run. A detached run has only a lock.
type modelGuards struct{ hold, grant, lock uint8 }

type modelNode struct {
	step modelStep
	modelGuards
}

func (n modelNode) guards() modelGuards {
	if n.step == stepDetached {
		return modelGuards{lock: n.lock}
	}
	return modelGuards{hold: n.hold, grant: n.grant}
}

type modelState struct {
	// The shard.
	tokens, hold, lock uint8
	grants             [modelTokens + 1]uint8 // by token, the hold under which a current grant was granted

	nodes [2]modelNode

	write    modelGuards // of the write that is on its way
	writer   uint8       // the token of its run, or 0
	newest   uint8       // the token of the last run that was valid when it began
	repeated bool        // that token was not larger than the one before
}

func (s *modelState) mint() uint8 {
	s.tokens++
	return s.tokens
}

func (s *modelState) accepts(g modelGuards) bool {
	if g.lock != 0 {
		return g.lock == s.lock
	}
	return g.hold == s.hold && s.grants[g.grant] != 0
}

func (s *modelState) begin(token uint8) { s.repeated, s.newest = token <= s.newest, token }

func (s *modelState) violation() string {
	var valid, all []uint8
	for _, n := range s.nodes {
		if n.step >= stepRunning {
			all = append(all, n.grant)
			if s.accepts(n.guards()) {
				valid = append(valid, n.grant)
			}
		}
	}
	switch {
	case len(valid) > 1:
		return "two valid runs"
	case s.repeated:
		return "a token does not rise"
	case len(valid) == 1 && slices.Max(all) > valid[0]:
		return "an invalid run has the largest token"
	case s.writer != 0 && s.writer < s.newest && s.accepts(s.write):
		return "a superseded write is accepted"
	}
	return ""
}

// A modelMove offers a step that is possible if its condition holds.
type modelMove func(name string, possible bool, apply func(*modelState))

func (s *modelState) nodeMoves(i int, broken string, move modelMove) {
	n, canMint := s.nodes[i], s.tokens < modelTokens
	advance := func(name string, from, to modelStep, possible bool, apply func(*modelState, *modelNode)) {
		move(name, n.step == from && possible, func(s *modelState) {
			s.nodes[i].step = to
			if apply != nil {
				apply(s, &s.nodes[i])
			}
		})
	}
	advance("get the hold", stepIdle, stepGranted, s.hold == 0 && canMint, func(s *modelState, n *modelNode) {
		s.hold = s.mint()
		n.hold = s.hold
	})
	advance("find the lock", stepGranted, stepWaiting, s.lock != 0, nil)
	advance("find no lock", stepGranted, stepRenewing, s.lock == 0 || broken == "ListLocks", nil)
	advance("pass the lock", stepWaiting, stepRenewing, s.lock == 0, nil)
	advance("new grant", stepRenewing, stepReleasing, canMint && (n.hold == s.hold || broken == "GuardGrant"), func(s *modelState, n *modelNode) {
		n.grant = s.mint()
		s.grants[n.grant] = n.hold
	})
	advance("release grants", stepReleasing, stepReady, true, func(s *modelState, n *modelNode) {
		for token := range n.grant {
			if s.grants[token] == n.hold && broken != "ReleaseGrants" {
				s.grants[token] = 0
			}
		}
	})
	advance("start", stepReady, stepRunning, true, func(s *modelState, n *modelNode) {
		if s.accepts(n.guards()) {
			s.begin(n.grant)
		}
	})
	advance("restart", stepRunning, stepRenewing, true, nil)
	advance("restart in the grant", stepRunning, stepReady, broken == "RenewGrant", nil)
	mayLock := n.hold == s.hold || broken == "GuardLock"
	advance("lock", stepRunning, stepLocked, canMint && s.lock == 0 && mayLock, func(s *modelState, n *modelNode) {
		s.lock = s.mint()
		n.lock = s.lock
	})
	advance("detach", stepLocked, stepDetached, true, nil)
	move("write", n.step >= stepRunning, func(s *modelState) { s.write, s.writer = n.guards(), n.grant })
	move("give up", n.step != stepIdle, func(s *modelState) { s.nodes[i] = modelNode{} })
	move("new holder under the hold", n.step != stepIdle, func(s *modelState) {
		s.nodes[i] = modelNode{stepGranted, modelGuards{hold: n.hold}}
	})
}

func (s *modelState) moves(broken string, move modelMove) {
	for i := range s.nodes {
		s.nodeMoves(i, broken, move)
	}
	move("hold ends", s.hold != 0, func(s *modelState) {
		s.hold = 0
		clear(s.grants[:]) // Grants guard nothing without their hold.
	})
	move("lock ends", s.lock != 0, func(s *modelState) { s.lock = 0 })
}

// searchModel returns the first violation with its shortest trace, or "", and the number of states.
func searchModel(broken string) (violation string, states int) {
	type visit struct {
		state modelState
		from  int
		step  string
	}
	visits, seen := []visit{{}}, map[modelState]bool{{}: true}
	var next modelState
	for i := 0; i < len(visits); i++ {
		s := visits[i].state
		if violation := s.violation(); violation != "" {
			var trace []string
			for ; i > 0; i = visits[i].from {
				trace = append(trace, visits[i].step)
			}
			slices.Reverse(trace)
			return fmt.Sprintf("%s after: %s", violation, strings.Join(trace, ", ")), len(seen)
		}
		s.moves(broken, func(name string, possible bool, apply func(*modelState)) {
			if !possible {
				return
			}
			next = s
			apply(&next)
			if next.nodes[0].hold < next.nodes[1].hold { // The nodes are interchangeable.
				slices.Reverse(next.nodes[:])
			}
			if !next.accepts(next.write) { // A grant never returns, so this write will be refused.
				next.write, next.writer = modelGuards{}, 0
			}
			if !seen[next] {
				seen[next] = true
				visits = append(visits, visit{next, i, name})
			}
		})
	}
	return "", len(seen)
}

// The rules together keep the runs of a key apart, and each rule is necessary.
func TestModel(t *testing.T) {
	violation, states := searchModel("")
	if violation != "" {
		t.Error(violation)
	}
	t.Log(states, "states")
	for rule, want := range map[string]string{
		"ListLocks":     "a superseded write is accepted",
		"GuardLock":     "two valid runs",
		"GuardGrant":    "an invalid run has the largest token",
		"RenewGrant":    "a token does not rise",
		"ReleaseGrants": "a superseded write is accepted",
	} {
		if got, _ := searchModel(rule); !strings.HasPrefix(got, want) {
			t.Errorf("without the rule %s: got %q, want %q", rule, got, want)
		}
	}
}
