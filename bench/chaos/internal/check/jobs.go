package check

import (
	"strconv"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// completions checks that all callers of a job get the result of the same run, and that no run
// starts after that one. A run's result is its token.
func completions(h history.Events, r *Result) {
	for _, calls := range h.Of(history.Job).ByName() {
		r.Checked += len(calls)
		var first *history.Event // the first call that returned a result
		for _, e := range sortedBy(calls, end) {
			switch {
			case e.Outcome != history.OK && e.Outcome != history.Conflict:
			case first == nil:
				first = e
			case e.Value != first.Value:
				r.failf(e.End, "two completions: %v, and %v", first, e)
			}
		}
		if first == nil {
			continue
		}
		completed, _ := strconv.ParseUint(first.Value, 10, 64) // 0 matches no run
		ran := false
		for _, e := range calls {
			ran = ran || e.Token != 0 && e.Token == completed
			if e.Token > completed {
				r.failf(e.Start, "%v ran after the completion with token %d", e, completed)
			}
		}
		if !ran {
			r.failf(first.End, "%v returned the result of no run", first)
		}
	}
}
