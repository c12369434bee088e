package cron

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node"
)

// Complete records every due time up to and including through as completed, without running it.
// Use it before node.Node.ResumeJobs, for the runs whose completion a restore or a recovery has
// lost. An attempt in progress for such a due time continues, but its outcome is ignored.
//
// None of those due times starts once Complete has returned. Status shows them as completed as soon
// as a node is calling Run, because only Run knows the schedule.
//
// A date in the future is refused with node.ErrInvalid. Other errors are those of Pause. If the
// schedule was created after the backup, the error is node.ErrNotFound: call Run first.
func Complete(ctx context.Context, n *node.Node, name string, through time.Time) error {
	return administer(n, "complete", name, func(s store) error {
		if through.IsZero() || through.After(time.Now()) {
			return invalid("through", through, "pass a date that has passed")
		}
		return s.update(ctx, func(st *state) error {
			if !through.After(latest(st.Cursor, st.Marked)) {
				return errUnchanged
			}
			st.Marked = through.UTC()
			return nil
		})
	})
}

// completeMarked moves the cursor over the due times that Complete has marked. To bound the work of
// one call it may stop early.
func (r *runner) completeMarked(st *state) error {
	const batch = 100_000
	if st.Marked.IsZero() {
		return errUnchanged
	}
	for range batch {
		due := st.due(st.Next)
		if due.IsZero() || due.After(st.Marked) {
			st.Marked = time.Time{}
			break
		}
		st.Attempt = r.line.attemptAt(st, due)
		st.complete(r.line)
	}
	return r.broken
}

// warnHeld logs once that a due time waits for the end of the job hold.
func (r *runner) warnHeld(due time.Time) {
	if !due.Equal(r.heldDue) {
		r.heldDue = due
		r.opts.Logger.Warn("cron run is held after a restore or a recovery: mark it complete if it has already run, and resume jobs", "due", due)
	}
}
