package check

import "github.com/oarlock/oarlock/bench/chaos/internal/history"

// splits checks that each key of a pool keeps one holder and rising tokens across doublings. It
// compares every hold of a partition with every hold of a later partition that has some of its
// keys. The holds of one partition share a name, so overlap and tokens check those.
func splits(h history.Events, r *Result) {
	type partition struct {
		*history.Event
		index, size int
	}
	byPool := map[string][]partition{}
	for _, e := range h.Of(history.Hold) {
		if pool, index, size, ok := history.ParsePartition(e.Name); ok {
			byPool[pool] = append(byPool[pool], partition{e, index, size})
		}
	}
	badClocks := h.Of(history.BadClock)
	for _, holds := range byPool {
		for _, whole := range holds {
			for _, part := range holds {
				if part.size <= whole.size || part.index%whole.size != whole.index {
					continue
				}
				r.Checked++
				switch later := max(part.Start, whole.Start); {
				case part.Token <= whole.Token: // This must hold even if a clock is wrong.
					r.failf(later, "%v has no larger token than %v", part.Event, whole.Event)
				case part.Start < whole.End && !during(badClocks, later, later):
					r.failf(later, "%v began before the end of %v", part.Event, whole.Event)
				}
			}
		}
	}
}
