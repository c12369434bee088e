package admin

import (
	"slices"

	"github.com/oarlock/oarlock/node/cron"
)

// This file has the reports of the actions on a schedule; see action.report.

func (c *call) reportPausedSchedule() (notice, error) {
	s, err := c.scheduleStatus()
	switch {
	case err != nil || !s.Paused:
		return notice{}, err
	case s.State() == cron.StateRunning:
		return underway("The schedule %s is paused, but a run continues on %s.", c.quoted("name"), s.Running), nil
	}
	return succeeded("The schedule %s is paused.", c.quoted("name")), nil
}

func (c *call) reportResumedSchedule() (notice, error) {
	s, err := c.scheduleStatus()
	if err != nil || s.Paused {
		return notice{}, err
	}
	if obstacle := obstacleIn(s.State()); obstacle != "" {
		return thwarted("The schedule %s is no longer paused, but %s.", c.quoted("name"), obstacle), nil
	}
	return succeeded("The schedule %s is no longer paused.", c.quoted("name")), nil
}

// obstacleIn says why no run of a schedule can start in a state, or returns "".
func obstacleIn(state cron.ScheduleState) string {
	switch state {
	case cron.StatePaused:
		return "the schedule is paused"
	case cron.StateHeld:
		return "jobs are held"
	case cron.StateUnattended:
		return "no node runs the schedule"
	}
	return ""
}

// reportTriggeredSchedule follows the run. A trigger adds or retries a due time that has passed when the
// action ends, so the run is over once no such due time is open.
func (c *call) reportTriggeredSchedule() (notice, error) {
	s, err := c.scheduleStatus()
	name, requested := c.quoted("name"), c.requiredTime("at")
	switch {
	case err != nil:
		return notice{}, err
	case s.Next.IsZero() || s.Next.After(requested):
		return c.reportEndedRun()
	case s.State() == cron.StateRunning:
		return underway("The run of %s that was due at %s is in progress on %s.", name, utc(s.Next), s.Running), nil
	case obstacleIn(s.State()) != "":
		return thwarted("The run of %s cannot start, because %s.", name, obstacleIn(s.State())), nil
	case s.LastErrorDue.Equal(s.Next):
		return thwarted("The run of %s has failed, and will be retried: %s", name, s.LastError), nil
	}
	return underway("The run of %s has not started yet.", name), nil
}

func (c *call) reportEndedRun() (notice, error) {
	runs, err := c.scheduleRuns()
	name, requested := c.quoted("name"), c.requiredTime("at")
	at := slices.IndexFunc(runs, func(r ScheduleRun) bool { return !r.Due.After(requested) })
	if at < 0 { // Later runs have filled the history.
		return notice{}, err
	}
	run := runs[at]
	if run.Outcome != cron.OutcomeCompleted {
		return thwarted("The run of %s that was due at %s has not completed, and is not retried. %s", name, utc(run.Due), run.Error), nil
	}
	return succeeded("The run of %s that was due at %s has completed on %s, and took %v.", name, utc(run.Due), run.Node, run.Took.Duration()), nil
}

func (c *call) reportCompletedSchedule() (notice, error) {
	s, err := c.scheduleStatus()
	name, through := c.quoted("name"), c.requiredTime("through")
	switch {
	case err != nil:
		return notice{}, err
	case !s.Next.IsZero() && !s.Next.After(through):
		return underway("The schedule %s shows the due times up to %s as complete once a node that runs it has seen the mark.", name, utc(through)), nil
	case s.Overdue > 0:
		return underway("The schedule %s is complete up to %s, but the run of %s is still due.", name, utc(through), utc(s.Next)), nil
	}
	return succeeded("The schedule %s is complete up to %s, and no run is due.", name, utc(through)), nil
}

func (c *call) reportDeletedSchedule() (notice, error) {
	_, err := c.scheduleStatus()
	return whileAbsent(err, succeeded("The schedule %s is deleted.", c.quoted("name")))
}
