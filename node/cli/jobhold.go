package cli

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

const (
	// holdAnnotation marks a command, or a group of commands, whose result misleads an operator who
	// does not know that jobs are held.
	holdAnnotation = "oarlock_affected_by_job_hold"
	// holdPatience limits the extra request of such a command.
	holdPatience = 5 * time.Second
)

func affectedByHold(cmd *cobra.Command) *cobra.Command {
	cmd.Annotations = map[string]string{holdAnnotation: "true"}
	return cmd
}

// remindOfHold says that jobs are held, if they are and that affects the command.
func (r *run) remindOfHold() {
	if r.cmd.Annotations[holdAnnotation]+r.cmd.Parent().Annotations[holdAnnotation] == "" {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, holdPatience)
	defer cancel()
	status, err := r.client.Status(ctx)
	if errors.Is(err, admin.ErrForbidden) { // The token may have only the permission to read.
		schedules, _ := r.client.Schedules(ctx) // A missing reminder must not fail the command.
		jobs, _ := r.client.HeldJobs(ctx)
		status.JobsHeld = len(jobs) > 0 || slices.ContainsFunc(schedules.Items, func(s admin.Schedule) bool { return s.Held })
	}
	if err != nil { // The cause of the hold is unknown.
		r.log.jobHold(status.JobsHeld)
		return
	}
	r.log.jobHoldOf(status)
}

// jobHoldOf is jobHold, but tells a recovery from a restore.
func (s *stream) jobHoldOf(status admin.Status) {
	if status.JobsHeld && status.Restored == nil {
		s.line(recoveryHoldReminder)
		return
	}
	s.jobHold(status.JobsHeld)
}

func (s *stream) jobHold(held bool) {
	if held {
		s.line(`Jobs are held after a restore or a recovery: no job, schedule or scheduled loop runs until you run "jobs resume".`)
	}
}
