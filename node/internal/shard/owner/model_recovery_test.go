//go:build integration

package owner

import (
	"fmt"
	"slices"
	"testing"
)

// This model has the survivors of a group that has stopped, and coordinators that recover it at the same
// time. A coordinator's survey may be outdated, its requests arrive in any order or never, and one
// survivor may be lost too. A survivor's state is durable, so a restart changes nothing.
const (
	recoverySurvivors    = 3
	recoveryCoordinators = 3
)

type recoveryState struct {
	nodes    [recoverySurvivors]recoveryNode
	attempts [recoveryCoordinators]recoveryAttempt
}

type recoveryNode struct {
	lost   bool
	stored uint8 // 1 + the attempt whose intent is stored, or 0
	known  uint8 // epoch of its layout
}

type recoveryAttempt struct {
	epoch, from, source uint8 // the epoch is 0 before the survey
	waiting             [recoverySurvivors]bool
	started             bool
}

type recoveryRules struct {
	accepts, mayStart func(stored, next Intent, known uint64) bool
	mayRun            func(replica uint64, stored Intent, known uint64) bool
}

func (a recoveryAttempt) intent() Intent {
	return Intent{Epoch: uint64(a.epoch), From: uint64(a.from), Source: string('a' + rune(a.source))}
}

func (s recoveryState) stored(i int) Intent {
	if s.nodes[i].stored == 0 {
		return Intent{}
	}
	return s.attempts[s.nodes[i].stored-1].intent()
}

// survey returns the attempt of a coordinator that asks the nodes now. It returns false if the newest
// group has a quorum.
func (s recoveryState) survey(source int) (a recoveryAttempt, stopped bool) {
	a.source = uint8(source)
	for i, n := range s.nodes {
		if !n.lost {
			a.from, a.epoch = max(a.from, n.known), max(a.epoch, n.known+1, uint8(s.stored(i).Epoch)+1)
			a.waiting[i] = true
		}
	}
	return a, !slices.ContainsFunc(s.attempts[:], func(x recoveryAttempt) bool { return s.serves(x) && x.epoch == a.from })
}

func (s recoveryState) serves(a recoveryAttempt) bool { return a.started && !s.nodes[a.source].lost }

// next returns the states after each possible step of node i.
func (r recoveryRules) next(s recoveryState, i int) (all []recoveryState) {
	step := func(change func(*recoveryState)) {
		all = append(all, s)
		change(&all[len(all)-1])
	}
	if i == 0 { // The nodes are symmetric.
		step(func(s *recoveryState) { s.nodes[i].lost = true })
	}
	known := uint64(s.nodes[i].known)
	for k, a := range s.attempts {
		switch {
		case a.epoch == 0:
			if a, stopped := s.survey(i); stopped {
				step(func(s *recoveryState) { s.attempts[k] = a })
			}
			return all
		case a.started:
			step(func(s *recoveryState) { s.nodes[i].known = max(s.nodes[i].known, a.epoch) })
		case a.waiting[i] && r.accepts(s.stored(i), a.intent(), known):
			step(func(s *recoveryState) { s.nodes[i].stored, s.attempts[k].waiting[i] = uint8(k+1), false })
		case int(a.source) == i && !slices.Contains(a.waiting[:], true) && r.mayStart(s.stored(i), a.intent(), known):
			step(func(s *recoveryState) { s.nodes[i].known, s.attempts[k].started = a.epoch, true })
		}
	}
	return all
}

func (r recoveryRules) violation(s recoveryState) string {
	for k, a := range s.attempts {
		if !a.started {
			continue
		}
		for i, n := range s.nodes {
			// The new group waits out leases and sessions from its start, so none may be renewed after that.
			if !n.lost && r.mayRun(EpochStart(uint64(a.from))+2, s.stored(i), uint64(n.known)) {
				return "a survivor still votes in the old group"
			}
		}
		for _, b := range s.attempts[:k] {
			if s.serves(a) && s.serves(b) {
				return "two groups serve the shard"
			}
			if b.started && a.epoch == b.epoch {
				return "a replica ID is reused"
			}
		}
	}
	return ""
}

// search visits every state, and returns the first violation and the number of states with a new group.
func (r recoveryRules) search() (violation string, recovered int) {
	seen := map[recoveryState]bool{}
	for queue := []recoveryState{{}}; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if v := r.violation(s); v != "" {
			return fmt.Sprintf("%s: %+v", v, s), recovered
		}
		if slices.ContainsFunc(s.attempts[:], s.serves) {
			recovered++
		}
		for i, n := range s.nodes {
			for _, next := range r.next(s, i) {
				if !n.lost && !seen[next] {
					seen[next] = true
					queue = append(queue, next)
				}
			}
		}
	}
	return "", recovered
}

// Concurrent and interrupted recoveries start one group, after the survivors have left the old group.
func TestModel_Recovery(t *testing.T) {
	violation, recovered := recoveryRules{AcceptsIntent, MayStartGroup, MayRun}.search()
	if violation != "" || recovered == 0 {
		t.Errorf("got %q after %d recovered states, want no violation", violation, recovered)
	}
}

// Each rule of a recovery is needed.
func TestModel_RecoveryMutants(t *testing.T) {
	for name, rules := range map[string]recoveryRules{
		"AcceptsAfterStart":     {func(s, n Intent, _ uint64) bool { return AcceptsIntent(s, n, n.From) }, MayStartGroup, MayRun},
		"AcceptsOlderIntent":    {func(_, n Intent, k uint64) bool { return AcceptsIntent(n, n, k) }, MayStartGroup, MayRun},
		"StartsSupersededGroup": {AcceptsIntent, func(_, a Intent, k uint64) bool { return MayStartGroup(a, a, k) }, MayRun},
		"StaysInOldGroup":       {AcceptsIntent, MayStartGroup, func(id uint64, _ Intent, k uint64) bool { return MayRun(id, Intent{}, k) }},
	} {
		if violation, _ := rules.search(); violation == "" {
			t.Errorf("%s: got no violation, want one", name)
		}
	}
}
