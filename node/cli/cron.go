package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) cronCommand() *cobra.Command {
	changes := a.changeCommands(scheduleNames,
		change{"pause", "Stop a schedule from starting runs", "", "Paused %v.", (*admin.Client).PauseSchedule},
		change{"resume", "End a pause, and catch up", "", "Resumed %v.", (*admin.Client).ResumeSchedule},
		change{"trigger", "Retry a failed run now, or add an extra run",
			"%v runs now. Unless its last attempt failed, this is an extra run.", "Triggered %v.", (*admin.Client).TriggerSchedule},
		change{"delete", "Delete a retired schedule",
			"%v is deleted. If a node runs it again, it repeats all due times since its start.", "Deleted %v.", (*admin.Client).DeleteSchedule})
	return group("cron", "List and control schedules",
		append(changes, a.cronListCommand(), a.cronHistoryCommand(), a.cronCompleteCommand(), a.cronExplainCommand())...)
}

func (a *app) cronListCommand() *cobra.Command {
	return a.remote(&cobra.Command{Use: "list", Short: "List the schedules"}, func(r *run) error {
		all, err := ask(r, r.client.Schedules)
		if err != nil {
			return err
		}
		err = r.result(all.Items, func() {
			var failures []safe
			t := r.out.table("NAME SCHEDULE STATE NODES LAST NEXT OVERDUE")
			for _, s := range all.Items {
				overdue := ""
				if s.Overdue > 0 {
					overdue = span(s.Overdue.Duration())
				}
				t.row(s.Name, s.Schedule, s.StateText(), s.Nodes, date(s.Last), date(s.Next), overdue)
				if s.Failing {
					failures = append(failures, scheduleFailure(s))
				}
			}
			r.end(t, "No schedules.")
			notes(r.out, "Errors", failures)
		})
		if err == nil && all.Incomplete != "" {
			err = fmt.Errorf("the result is incomplete: %s", all.Incomplete)
		}
		return err
	})
}

// scheduleFailure describes the last error. A due time that was skipped has no attempts any longer.
func scheduleFailure(s admin.Schedule) safe {
	if s.LastErrorDue.Equal(s.Next) {
		return text("%v, attempt %v: %v", s.Name, s.Attempts, s.LastError)
	}
	return text("%v, due at %v: %v", s.Name, date(s.LastErrorDue), s.LastError)
}

func (a *app) cronCompleteCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use:     "complete NAME TIME",
		Short:   "Record all due times up to and including TIME as completed",
		Example: "  oarlock cron complete billing 2026-01-31T02:00:00Z",
		Args:    cobra.ExactArgs(2), ValidArgsFunction: a.completeFirst(scheduleNames),
	}, func(r *run) error {
		through, err := parseTime(r.arg(1))
		if err != nil {
			return err
		}
		if err := r.confirm("The due times of %v up to %v count as completed and will not run.", r.arg(0), date(through)); err != nil {
			return err
		}
		if err := r.do(func(ctx context.Context) error { return r.client.CompleteSchedule(ctx, r.arg(0), through) }); err != nil {
			return err
		}
		return r.done("Recorded %v as completed up to %v.", r.arg(0), date(through))
	})
}
