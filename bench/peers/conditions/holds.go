//go:build linux

package main

import (
	"fmt"
	"slices"
	"time"
)

// A kind is a kind of unit.
type kind string

const (
	shard     kind = "shards"
	partition kind = "partitions"
	mutex     kind = "mutexes"
)

// A hold is one run of a unit's callback. All processes share the machine's clock.
type hold struct {
	Kind         kind
	Unit         int
	Began, Ended time.Time   // Ended is zero while the callback runs
	Moved        bool        // the hold ended with a graceful hand-over
	Progress     []time.Time // of each write, or of steps of work at the same interval
}

func running(holds []hold) []hold {
	return slices.DeleteFunc(slices.Clone(holds), func(h hold) bool { return !h.Ended.IsZero() })
}

// A count has a total, and the most of one unit.
type count struct{ total, most int }

func (c *count) add(n int) { c.total, c.most = c.total+n, max(c.most, n) }

func (c count) String() string { return fmt.Sprintf("%d (%d)", c.total, c.most) }

// A summary describes the units of one kind during a period.
type summary struct {
	lost, moved count
	writes      int
	gap         time.Duration
}

// summarize covers the units 0 … units-1, including those that were never held.
func summarize(holds []hold, k kind, units int, from, to time.Time) (s summary) {
	outside := func(t time.Time) bool { return t.Before(from) || !t.Before(to) }
	for unit := range units {
		lost, moved, progress := 0, 0, []time.Time{}
		for _, h := range holds {
			if h.Kind != k || h.Unit != unit {
				continue
			}
			progress = append(progress, h.Progress...)
			switch {
			case outside(h.Ended):
			case h.Moved:
				moved++
			default:
				lost++
			}
		}
		progress = slices.DeleteFunc(progress, outside)
		slices.SortFunc(progress, time.Time.Compare)
		s.lost.add(lost)
		s.moved.add(moved)
		s.writes += len(progress)
		last := from
		for _, at := range append(progress, to) {
			s.gap, last = max(s.gap, at.Sub(last)), at
		}
	}
	return s
}

// takeovers returns how long after a kill the last orphan of each kind was held again, and whether
// all orphans were.
func takeovers(orphans, holds []hold, killed time.Time) (took map[kind]time.Duration, all bool) {
	took = map[kind]time.Duration{}
	for _, o := range orphans {
		var waits []time.Duration
		for _, h := range holds {
			if h.Kind == o.Kind && h.Unit == o.Unit && (h.Began.After(killed) || h.Ended.IsZero()) {
				waits = append(waits, h.Began.Sub(killed))
			}
		}
		if len(waits) == 0 {
			return nil, false
		}
		took[o.Kind] = max(took[o.Kind], slices.Min(waits))
	}
	return took, true
}
