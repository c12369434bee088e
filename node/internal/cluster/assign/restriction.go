package assign

import (
	"slices"
	"strconv"
	"strings"
)

// Units is a set of the things that move between nodes: shards or partitions by their numbers, or keys by
// their hashes. It is a string, so that a worker's registration stays comparable. The concatenation of
// two sets is their union.
type Units string

// UnitsOf returns the set of the given units.
func UnitsOf(units ...uint64) Units {
	var b strings.Builder
	for _, unit := range slices.Compact(slices.Sorted(slices.Values(units))) {
		b.WriteString(formatUnit(unit))
	}
	return Units(b.String())
}

// Has reports whether the set contains a unit.
func (u Units) Has(unit uint64) bool { return u != "" && strings.Contains(string(u), formatUnit(unit)) }

func formatUnit(unit uint64) string { return "(" + strconv.FormatUint(unit, 10) + ")" }

// A Restriction is what a node whose work fails asks of owners and planners. The zero value asks for
// nothing. Registrations store it, so fields may only be added.
type Restriction struct {
	// Closed means that the node gets only the units that no other node of its tier can take.
	Closed bool `json:"closed,omitempty"`
	// A closed node gives up the units in Refused, or all units if it is Unfit.
	Unfit   bool  `json:"unfit,omitempty"`
	Refused Units `json:"refused,omitempty"`
	// Trial has the units that the node should get nevertheless, for a trial or to undo a move.
	Trial Units `json:"trial,omitempty"`
}

// Merge combines the restrictions of two sets that share their units.
func (r Restriction) Merge(other Restriction) Restriction {
	return Restriction{
		Closed: r.Closed || other.Closed, Unfit: r.Unfit || other.Unfit,
		Refused: r.Refused + other.Refused, Trial: r.Trial + other.Trial,
	}
}

// Refuses reports whether a unit should leave the node, unless it is there for a trial.
func (r Restriction) Refuses(unit uint64) bool { return r.Unfit || r.Refused.Has(unit) }

// Rank refines the node's tier, so that a closed node comes after the other nodes of that tier.
func (r Restriction) Rank(tier int) int {
	if r.Unfit {
		tier = max(tier, TierUnfit)
	}
	if r.Closed {
		return 2*tier + 1
	}
	return 2 * tier
}

// Tries reports whether a node of the given tier should have a unit for a trial.
func (r Restriction) Tries(tier int, unit uint64) bool {
	return tier != TierDraining && r.Trial.Has(unit)
}

// Keeps reports whether a closed node of the given tier keeps a unit that it has. A move would stop runs
// that work, and their next runs might fail on every node.
func (r Restriction) Keeps(tier int, unit uint64) bool {
	return r.Closed && tier == TierFit && !r.Refuses(unit)
}
