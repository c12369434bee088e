package check

import "github.com/oarlock/oarlock/bench/chaos/internal/history"

// fencedRuns checks that a task's run cannot write once a later run of its key has begun. This must hold
// even if a clock is wrong. Runs are holds, so overlap and tokens check that only one run is trusted.
func fencedRuns(h history.Events, r *Result) {
	for _, events := range h.Of(history.Hold, history.Guarded, history.Increment).ByName() {
		if !history.IsTask(events[0].Name) {
			continue
		}
		runs, writes := events.Of(history.Hold), events.Of(history.Guarded, history.Increment)
		r.Checked += len(writes)
		for _, write := range succeeded(writes) {
			sent := write.Start
			if write.Kind == history.Increment { // Its interval is the work before the write.
				sent = write.End
			}
			for _, run := range runs {
				if run.Token > write.Token && run.Start < sent {
					r.failf(sent, "%v succeeded after the start of %v", write, run)
					break
				}
			}
		}
	}
}
