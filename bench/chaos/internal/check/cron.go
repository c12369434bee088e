package check

import (
	"strconv"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// cronOrder checks that the due times of a schedule run in the order of their tokens, that none is
// left out, and that each is completed once, by its last attempt. This must hold even if a clock is
// wrong.
func cronOrder(h history.Events, r *Result) {
	for _, events := range h.Of(history.CronRun, history.CronStatus).ByName() {
		r.Checked += len(events)
		runs := sortedBy(events.Of(history.CronRun), token)
		last := map[uint64]*history.Event{} // by due time
		for i, e := range runs {
			last[e.Revision] = e
			if e.Previous != e.Revision-1 {
				r.failf(e.Start, "%v was told that the previous due time is %d", e, e.Previous)
			}
			if i > 0 {
				cronStep(runs[i-1], e, r)
			}
		}
		for _, e := range events.Of(history.CronStatus) {
			if run := last[e.Revision]; run == nil || run.Token != e.Token || !mayHaveCompleted(run) {
				r.failf(e.Start, "%v does not name a last attempt that completed", e)
			} else if want := e.Revision - runs[0].Revision + 1; e.Value != strconv.FormatUint(want, 10) {
				r.failf(e.Start, "%v should count %d completions", e, want)
			}
		}
	}
}

// cronStep checks that an attempt either retries the one before it, or runs the next due time.
func cronStep(before, e *history.Event, r *Result) {
	switch {
	case e.Token == before.Token:
		r.failf(e.Start, "%v has the same token as %v", e, before)
	case e.Revision == before.Revision:
		if before.Outcome == history.OK {
			r.failf(e.Start, "%v repeats a due time after its completion by %v", e, before)
		}
	case e.Revision != before.Revision+1:
		r.failf(e.Start, "%v follows %v", e, before)
	case !mayHaveCompleted(before):
		r.failf(e.Start, "%v began although %v did not complete", e, before)
	}
}

// mayHaveCompleted allows an unknown outcome, because a process may die before it reports one.
func mayHaveCompleted(run *history.Event) bool {
	return run.Value == history.WorkDone && run.Outcome != history.Failed
}
