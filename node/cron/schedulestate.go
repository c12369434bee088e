package cron

// A ScheduleState says in one word what a schedule is doing.
type ScheduleState string

// The states of a schedule. If several apply, the schedule has the first of them.
const (
	StateRunning    ScheduleState = "running"    // an attempt is in progress, which a pause does not stop
	StatePaused     ScheduleState = "paused"     // see Pause
	StateUnattended ScheduleState = "unattended" // no node is calling Run
	StateHeld       ScheduleState = "held"       // see Status.Held
	StateFailing    ScheduleState = "failing"    // see Status.Failing
	StateRetrying   ScheduleState = "retrying"   // a crash or a shutdown has interrupted the latest attempt
	StateIdle       ScheduleState = "idle"       // the schedule waits for its next due time
)

// State returns the state that the command oarlock and the dashboard show.
func (s Status) State() ScheduleState {
	switch {
	case s.Running != "":
		return StateRunning
	case s.Paused:
		return StatePaused
	case s.Nodes == 0:
		return StateUnattended
	case s.Held:
		return StateHeld
	case s.Failing():
		return StateFailing
	case s.Attempts > 0:
		return StateRetrying
	}
	return StateIdle
}

// Failing reports whether an attempt has failed since the last completed run. That is still true
// after Options.MaxFailures has skipped the failed due time.
func (s Status) Failing() bool { return s.LastErrorDue.After(s.Last) }
