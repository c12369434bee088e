package cron

import (
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
)

// minBacklog is how late a run must be before a schedule counts as falling behind. A schedule with
// an interval of seconds would otherwise be reported whenever its function is slow for a moment.
const minBacklog = time.Minute

// reportBacklog takes an event of the state's record, and warns while the schedule falls behind. It follows
// the stored state, so all calling nodes agree, wherever the attempts run.
func (r *runner) reportBacklog(e node.Event) {
	const advice = "falls behind, because its runs take longer than its interval: set MaxCatchUp, or make the interval longer or the function faster"
	var st state
	unlimited := r.opts.MaxCatchUp == 0 // A limit ends the growth, and each skip is logged.
	if !unlimited || decode(e.Record.Key, e.Record.Value, &st) != nil || !st.fallsBehind() {
		r.failures().SetWarning(r.work, "")
	} else if r.failures().SetWarning(r.work, fmt.Sprintf("cron schedule %q %s", r.work.Name, advice)) {
		r.opts.Logger.Warn("cron schedule "+advice, "due", st.Next)
	}
}

// fallsBehind reports whether the recent runs since the schedule was last on time have added to its
// backlog. The slowest run does not count, because one slow run is followed by an ordinary catch-up.
func (s *state) fallsBehind() bool {
	if s.Paused || s.Next.IsZero() {
		return false
	}
	var backlog, growth, slowest time.Duration
	next := s.Next
	for _, run := range s.History {
		if run.Outcome != OutcomeCompleted {
			continue
		}
		late := run.Began.Add(run.Took).Sub(next)
		if late <= 0 {
			break
		}
		backlog = max(backlog, late)
		excess := run.Took - next.Sub(run.Due)
		growth += excess
		slowest = max(slowest, excess)
		next = run.Due
	}
	return backlog > minBacklog && growth > slowest
}
