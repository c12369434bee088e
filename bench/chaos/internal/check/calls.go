package check

import "github.com/oarlock/oarlock/bench/chaos/internal/history"

// heldCalls checks that each call's handler ran under a hold of the call's key. A process can be
// paused after it has admitted a call, so a hold counts as invalid only if its end or its successor
// was seen before the call began.
func heldCalls(h history.Events, r *Result) {
	calls := map[uint64]*history.Event{}
	for _, e := range h.Of(history.Call) {
		calls[e.ID] = e
	}
	sightings, badClocks := map[string]history.Events{}, h.Of(history.BadClock)
	for _, e := range h.Of(history.Handled, history.Hold) {
		sightings[e.Name] = append(sightings[e.Name], e)
	}
	for _, run := range h.Of(history.Handled) {
		call := calls[run.Stream]
		if call == nil {
			continue
		}
		r.Checked++
		if run.Name != call.Name || run.Token == 0 {
			r.failf(run.Start, "%v ran without a hold of its key: %v", call, run)
			continue
		}
		for _, seen := range sightings[run.Name] {
			ended := seen.Token == run.Token && seen.Outcome == history.Failed && seen.End < call.Start
			replaced := seen.Token > run.Token && seen.Start < call.Start && !during(badClocks, call.Start, run.Start)
			if ended || replaced || seen.Token == run.Token && seen.Node != run.Node {
				r.failf(run.Start, "%v had no valid hold, given %v", run, seen)
				break
			}
		}
	}
}
