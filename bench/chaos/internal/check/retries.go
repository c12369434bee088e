package check

import "github.com/oarlock/oarlock/bench/chaos/internal/history"

// appliedOnce checks that no retry has applied a write again. Every write has its own value, so a
// value must have only one revision.
func appliedOnce(h history.Events, r *Result) {
	for _, events := range succeeded(h.Of(history.Get, history.Put, history.Swap, history.Change)).ByName() {
		r.Checked += len(events)
		first := map[string]*history.Event{} // by value
		for _, e := range events {
			if other := first[e.Value]; other == nil {
				first[e.Value] = e
			} else if other.Revision != e.Revision {
				r.failf(e.Start, "%v, but the value is also at revision %d", e, other.Revision)
			}
		}
	}
}

// refusals checks that an overload has applied every call that succeeded, and none that was refused.
func refusals(h history.Events, r *Result) {
	for _, e := range h.Of(history.Counted) {
		r.Checked++
		if e.Revision < e.Previous || e.Revision > e.Previous+e.Token {
			r.failf(e.Start, "counter %q is at %d after %d successes and %d unknown outcomes", e.Name, e.Revision, e.Previous, e.Token)
		}
	}
}
