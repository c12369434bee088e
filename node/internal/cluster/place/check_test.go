package place

import (
	"fmt"
	"maps"
	"slices"
)

// check returns the first rule that moves violate as a plan for in.
func check(in Input, moves []Move) error {
	left := in.Moves
	for _, s := range in.Shards {
		if s.Busy && !s.Stuck {
			left--
		}
	}
	if len(moves) > max(left, 0) {
		return fmt.Errorf("%d moves where %d are allowed", len(moves), left)
	}
	state := make(map[string]State, len(in.Nodes))
	for _, n := range slices.Backward(in.Nodes) {
		state[n.ID] = n.State
	}
	seen := make(map[int]bool)
	for _, m := range moves {
		s, here := in.Shards[m.Shard], maps.Clone(state)
		for _, n := range s.Slow {
			if slices.Contains(s.Nodes, n) {
				here[n], s.Busy = Gone, false
			}
		}
		if seen[m.Shard] || s.Busy {
			return fmt.Errorf("%+v: is under change already", m)
		}
		seen[m.Shard] = true
		if err := checkMove(in, here, m); err != nil {
			return fmt.Errorf("%+v from %v: %w", m, in.Shards[m.Shard].Nodes, err)
		}
	}
	return nil
}

// tally counts all nodes, the live nodes and the usable nodes.
type tally struct{ all, alive, usable int }

func count(state map[string]State, nodes []string) (c tally) {
	for _, n := range nodes {
		s, ok := state[n]
		c.all++
		if ok && (s == Usable || s == Leaving) {
			c.alive++
		}
		if ok && s == Usable {
			c.usable++
		}
	}
	return c
}

func checkMove(in Input, state map[string]State, m Move) error {
	old := slices.Compact(slices.Sorted(slices.Values(in.Shards[m.Shard].Nodes)))
	var kept, added, dropped []string
	for _, n := range m.Nodes {
		if slices.Contains(old, n) {
			kept = append(kept, n)
		} else {
			added = append(added, n)
		}
	}
	for _, n := range old {
		if !slices.Contains(m.Nodes, n) {
			dropped = append(dropped, n)
		}
	}
	voting := count(state, old)
	if v := in.Shards[m.Shard].Voters; len(v) > 0 {
		voting = count(state, v)
	}
	was, is, still, new, lost := count(state, old), count(state, m.Nodes), count(state, kept), count(state, added), count(state, dropped)
	first := count(state, m.Nodes[:1])
	switch {
	case len(slices.Compact(slices.Sorted(slices.Values(m.Nodes)))) != len(m.Nodes):
		return fmt.Errorf("names a node twice")
	case m.Why == "":
		return fmt.Errorf("has no reason")
	case slices.Equal(m.Nodes, in.Shards[m.Shard].Nodes):
		return fmt.Errorf("changes nothing")
	case is.all%2 == 0 && len(added)+len(dropped) > 0:
		return fmt.Errorf("is even")
	case 2*voting.alive <= voting.all:
		return fmt.Errorf("has no majority to make it")
	case 2*is.alive <= is.all:
		return fmt.Errorf("has no majority afterwards")
	case new.usable < new.all:
		return fmt.Errorf("adds a node that is not usable")
	case len(added) > 0 && len(dropped) > 1, len(added) > 2, len(dropped) > 2:
		return fmt.Errorf("changes too much at once")
	case is.all >= was.all && lost.usable > 0 && was.usable < was.all:
		return fmt.Errorf("drops a healthy replica beside one that is not")
	case is.all > 1 && 2*still.alive <= was.alive:
		return fmt.Errorf("keeps no majority of the live replicas")
	case first.usable == 0 && is.usable > 0 && m.Nodes[0] != in.Shards[m.Shard].Nodes[0]:
		return fmt.Errorf("prefers an owner that is not usable")
	}
	return nil
}
